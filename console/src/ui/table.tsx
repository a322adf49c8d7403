// A table that filters, sorts and pages its rows, so that a page never holds more than fifty.
import { ReactNode, useMemo, useState } from 'react';
import { contains, count, folded, visible } from '../format';
import { currentParameter, rememberParameters } from '../route';
import { Empty } from './layout';

export interface Column<Row> {
  title: string;
  cell: (row: Row) => ReactNode;
  /** Makes the column sortable. */
  sort?: (row: Row) => string | number;
  kind?: 'number' | 'address' | 'wide' | 'actions';
}

interface Props<Row> {
  /** What the rows are, in the plural. */
  label: string;
  rows: readonly Row[];
  columns: Column<Row>[];
  rowKey: (row: Row) => string | number;
  empty: ReactNode;
  /** The text in which the filter searches. Only one table of a page may have it. */
  searchText?: (row: Row) => string;
  tools?: ReactNode;
  /** The column by which the rows are sorted at first. */
  sortedBy?: string;
}

const PAGE_ROWS = 50;
const collator = new Intl.Collator('en', { numeric: true });

/** A column of numbers, which may be strings as in the API. */
export function numberColumn<Row>(
  title: string, of: (row: Row) => number | string | undefined, show: (value: number) => ReactNode = count,
): Column<Row> {
  return {
    title,
    kind: 'number',
    sort: (row) => Number(of(row) ?? -1),
    cell: (row) => (of(row) === undefined ? <span className="muted">–</span> : show(Number(of(row)))),
  };
}

function sorted<Row>(rows: Row[], key: (row: Row) => string | number, descending: boolean): Row[] {
  const compare = (a: string | number, b: string | number) =>
    typeof a === 'number' && typeof b === 'number' ? a - b : collator.compare(String(a), String(b));
  return rows.sort((a, b) => compare(key(a), key(b)) * (descending ? -1 : 1));
}

function Pager({ page, rows, turn }: { page: number; rows: number; turn: (page: number) => void }) {
  if (rows <= PAGE_ROWS) return null;
  const last = Math.ceil(rows / PAGE_ROWS) - 1;
  const targets: [string, number][] = [['First', 0], ['Previous', page - 1], ['Next', page + 1], ['Last', last]];
  return (
    <footer className="pager">
      <span>{count(page * PAGE_ROWS + 1)}–{count(Math.min(rows, (page + 1) * PAGE_ROWS))} of {count(rows)}</span>
      {targets.map(([label, target]) => {
        const impossible = target < 0 || target > last || target === page;
        return <button key={label} type="button" aria-disabled={impossible} onClick={() => impossible || turn(target)}>{label}</button>;
      })}
    </footer>
  );
}

export function Table<Row>({ label, rows, columns, rowKey, empty, searchText, tools, sortedBy }: Props<Row>) {
  const [filter, setFilter] = useState(() => (searchText ? currentParameter('q') : ''));
  const [order, setOrder] = useState({ title: sortedBy, descending: false });
  const [wantedPage, setPage] = useState(0);
  const matching = useMemo(() => {
    const needle = folded(filter.trim());
    const kept = rows.filter((row) => !needle || contains(searchText?.(row) ?? '', needle));
    const key = columns.find((column) => column.title === order.title)?.sort;
    return key ? sorted(kept, key, order.descending) : kept;
  }, [rows, columns, searchText, filter, order]);
  const page = Math.max(0, Math.min(wantedPage, Math.ceil(matching.length / PAGE_ROWS) - 1));

  const search = (text: string) => {
    setFilter(text);
    setPage(0);
    rememberParameters({ q: text });
  };
  const heading = ({ title, kind, sort }: Column<Row>) => {
    const direction = order.title !== title ? undefined : order.descending ? 'descending' : 'ascending';
    const sortByThis = () => setOrder({ title, descending: direction ? !order.descending : kind === 'number' });
    return (
      <th key={title} scope="col" className={kind} aria-sort={direction}>
        {sort ? <button type="button" onClick={sortByThis}>{title}</button> : <span>{title}</span>}
      </th>
    );
  };
  return (
    <>
      {(tools || (searchText && rows.length > 0)) && (
        <div className="toolbar">
          {searchText && (
            <input type="search" aria-label={`Filter ${label}`} placeholder={`Filter ${label}  ( / )`}
              value={filter} onChange={(event) => search(event.target.value)} />
          )}
          {tools}
        </div>
      )}
      {rows.length === 0 && empty}
      {rows.length > 0 && matching.length === 0 && (
        <Empty title={`No ${label} match “${visible(filter)}”`}>Shorten or clear the filter.</Empty>
      )}
      {matching.length > 0 && (
        <div className="scroll">
          <table aria-label={label}>
            <thead><tr>{columns.map(heading)}</tr></thead>
            <tbody>
              {matching.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS).map((row) => (
                <tr key={rowKey(row)}>
                  {columns.map((column) => <td key={column.title} className={column.kind} data-title={column.title}>{column.cell(row)}</td>)}
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      <Pager page={page} rows={matching.length} turn={setPage} />
    </>
  );
}
