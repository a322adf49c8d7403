// Positions by time. A time means the records' timestamps, and the append time has a choice of its own.
import type { Position } from 'wire';

/** Whether a choice of a form needs a time. */
export const isTime = (choice: string) => choice === 'time' || choice === 'appended';

export const timePosition = (choice: string, ms: number): Partial<Position> =>
  (choice === 'appended' ? { appendTimeMs: String(ms) } : { timestampMs: String(ms) });

/** The required features of a request with this position. */
export const featuresOf = (position?: Partial<Position>) => (position?.timestampMs === undefined ? [] : ['timestamp_lookup']);
