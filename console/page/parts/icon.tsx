/** The page's icons. Each level of health has its own shape, so that none depends on color. */

const CIRCLE = "M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 0 0 0-12.5";

const PATHS = {
  ok: `${CIRCLE}M5.3 8.2l1.9 1.9 3.5-3.9`,
  warning: "M8 2l6.5 11.5h-13zM8 6.6v3M8 11.6v.01",
  error: "M5.4 1.75h5.2l3.65 3.65v5.2l-3.65 3.65H5.4L1.75 10.6V5.4zM5.9 5.9l4.2 4.2M10.1 5.9l-4.2 4.2",
  info: `${CIRCLE}M8 7.5V11M8 5.1v.01`,
  unknown: `${CIRCLE}M5.5 8h5`,
  system: "M2 3h12v8H2zM6 14h4M8 11v3",
  light:
    "M8 5.3a2.7 2.7 0 1 0 0 5.4a2.7 2.7 0 0 0 0-5.4M8 1.5v1M8 13.5v1M1.5 8h1M13.5 8h1M3.4 3.4l.7.7M11.9 11.9l.7.7M3.4 12.6l.7-.7M11.9 4.1l.7-.7",
  dark: "M13.5 9.6A5.8 5.8 0 0 1 6.4 2.5a5.8 5.8 0 1 0 7.1 7.1",
  machine: "M2 3h12v4H2zM2 9h12v4H2zM4.5 5v.01M4.5 11v.01",
  zone: "M8 14.3s4.6-4 4.6-7.9a4.6 4.6 0 0 0-9.2 0c0 3.9 4.6 7.9 4.6 7.9M8 5a1.4 1.4 0 1 0 0 2.8A1.4 1.4 0 0 0 8 5",
  copy: "M5.5 5.5h8v8h-8zM2.5 10.5v-8h8",
  arrow: "M3 8h10M9.5 4.5L13 8l-3.5 3.5",
  ascending: "M4.5 9.5L8 6l3.5 3.5",
  descending: "M4.5 6.5L8 10l3.5-3.5",
  search: "M7 2.5a4.5 4.5 0 1 0 0 9a4.5 4.5 0 0 0 0-9M10.3 10.3L14 14",
  lock: "M3.5 7h9v7h-9zM5.5 7V4.7a2.5 2.5 0 0 1 5 0V7",
  unlocked: "M3.5 7h9v7h-9zM5.5 7V4.7a2.5 2.5 0 0 1 4.8-1",
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg class={`icon icon-${name}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
