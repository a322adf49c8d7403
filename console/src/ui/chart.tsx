// A live line chart. Its legend gives the latest values as text.
import { Chart, Filler, LinearScale, LineController, LineElement, PointElement, Tooltip } from 'chart.js';
import { useEffect, useRef } from 'react';
import { time } from '../format';
import { Point, pointsOf } from '../history';
import { useTheme } from '../theme';
import { Card } from './layout';

Chart.register(Filler, LinearScale, LineController, LineElement, PointElement, Tooltip);

interface Props {
  title: string;
  /** The label of each line, and its name in history.ts. */
  lines: [label: string, series: string][];
  show: (value: number) => string;
  /** The top of the axis, at least. */
  top?: number;
  /** The values are bytes, so the axis has steps of a power of two. */
  bytes?: boolean;
}

type LineChart = Chart<'line', Point[]>;

const COLOURS = 5;
const SHORTEST_SPAN_MS = 60_000;
const LONGEST_STEP_MS = 20_000;
const clock = (ms: number | string) => time(ms).slice(11);

/** A few round times between the two. */
function timeTicks(from: number, to: number) {
  const step = [15_000, 30_000, 60_000, 120_000].find((each) => to - from <= 5 * each) ?? 300_000;
  const first = Math.ceil(from / step) * step;
  return Array.from({ length: Math.floor((to - first) / step) + 1 }, (_, i) => ({ value: first + i * step }));
}

function binaryStep(lines: Props['lines'], top: number): number {
  const highest = Math.max(top, ...lines.flatMap(([, name]) => pointsOf(name).map(({ y }) => y || 0)));
  return 2 ** Math.ceil(Math.log2(highest / 4));
}

function draw(chart: LineChart, { lines, show, top = 1, bytes }: Props) {
  const style = getComputedStyle(document.documentElement);
  const colour = (name: string) => style.getPropertyValue(name).trim();
  const now = Date.now();
  const oldest = Math.min(now - SHORTEST_SPAN_MS, ...lines.map(([, name]) => pointsOf(name)[0]?.x ?? now));
  const ticks = { color: colour('--muted'), font: { size: 11, family: style.fontFamily }, maxTicksLimit: 5, maxRotation: 0 };
  chart.data.datasets = lines.map(([label, name], i) => {
    const line = colour(`--line-${i % COLOURS}`);
    return {
      label, data: pointsOf(name), borderColor: line, backgroundColor: `${line}1a`, fill: i === 0, borderWidth: 2,
      pointRadius: pointsOf(name).length === 1 ? 2 : 0, pointBackgroundColor: line,
      cubicInterpolationMode: 'monotone', spanGaps: LONGEST_STEP_MS,
    };
  });
  chart.options = {
    animation: false,
    maintainAspectRatio: false,
    interaction: { mode: 'nearest', axis: 'x', intersect: false },
    scales: {
      x: { type: 'linear', min: oldest, max: now, grid: { display: false, borderColor: colour('--border') },
        afterBuildTicks: (axis) => void (axis.ticks = timeTicks(oldest, now)), ticks: { ...ticks, callback: clock } },
      y: { type: 'linear', min: 0, suggestedMax: top, grid: { color: colour('--border'), drawBorder: false },
        ticks: { ...ticks, stepSize: bytes ? binaryStep(lines, top) : undefined, callback: (value) => show(Number(value)) } },
    },
    plugins: {
      tooltip: {
        callbacks: {
          title: (items) => clock(items[0]?.parsed.x ?? now),
          label: (item) => `${item.dataset.label}: ${show(item.parsed.y)}`,
        },
      },
    },
  };
  chart.update();
}

export function LiveChart(props: Props) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const chart = useRef<LineChart>();
  useTheme();
  useEffect(() => {
    if (canvas.current) {
      chart.current = new Chart(canvas.current, { type: 'line', data: { datasets: [] }, options: { maintainAspectRatio: false } });
    }
    return () => chart.current?.destroy();
  }, []);
  useEffect(() => chart.current && draw(chart.current, props));
  const legend = props.lines.map(([label, name], i) => {
    const latest = pointsOf(name).slice(-1)[0];
    const known = latest && !Number.isNaN(latest.y) && latest.x > Date.now() - LONGEST_STEP_MS;
    return <span key={name} className={`legend line-${i % COLOURS}`}>{label} <b>{known ? props.show(latest.y) : '–'}</b></span>;
  });
  return (
    <Card title={props.title} actions={legend}>
      <div className="chart"><canvas ref={canvas} role="img" aria-label={`${props.title} over time`} /></div>
    </Card>
  );
}
