const PATHS = {
  overview: 'M2 10h3.5L8 4l4 12 2.5-6H18',
  events: 'M10 17.5a7.5 7.5 0 100-15 7.5 7.5 0 000 15zM10 6v4l2.75 1.75',
  topics: 'M10 3l7.5 3.75L10 10.5 2.5 6.75zM2.5 10.25L10 14l7.5-3.75M2.5 13.75L10 17.5l7.5-3.75',
  groups: 'M7.5 9a2.75 2.75 0 100-5.5 2.75 2.75 0 000 5.5zM2 16.5a5.5 4.5 0 0111 0M13 3.75a2.75 2.75 0 010 5M15 12.5c1.8.7 3 2.1 3 4',
  transactions: 'M3 6.5h13M13 3l3.5 3.5L13 10M17 13.5H4M7 10l-3.5 3.5L7 17',
  queues: 'M3 4v12M7 4v12M11 4v12M14 10h4M16 7.5l2.5 2.5-2.5 2.5',
  clients: 'M7 2.5v4M13 2.5v4M4.5 6.5h11V9a5.5 5 0 01-11 0zM10 14v3.5',
  access: 'M10 2.5l6.5 2.5v4.5c0 4-2.75 6.75-6.5 8-3.75-1.25-6.5-4-6.5-8V5zM7.5 10l2 2 3.25-3.75',
  settings: 'M3 6h8M15 6h2M3 14h2M9 14h8M13 8a2 2 0 100-4 2 2 0 000 4zM7 16a2 2 0 100-4 2 2 0 000 4z',
  light: 'M10 13.5a3.5 3.5 0 100-7 3.5 3.5 0 000 7zM10 2v1.5M10 16.5V18M2 10h1.5M16.5 10H18M4.3 4.3l1.1 1.1M14.6 14.6l1.1 1.1M4.3 15.7l1.1-1.1M14.6 5.4l1.1-1.1',
  dark: 'M16.5 12A7 7 0 018 3.5a7 7 0 108.5 8.5z',
  good: 'M5 10.5l3.5 3.5L15 6.5',
  alert: 'M10 5v6M10 14.75v.25',
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return <svg className="icon" viewBox="0 0 20 20" aria-hidden="true"><path d={PATHS[name]} /></svg>;
}
