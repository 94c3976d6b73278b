/** Light or dark: the system's preference, unless the user chose one. */

import { computed, effect, signal } from "@preact/signals";
import { readStored, store } from "./stored.ts";

export const THEMES = ["system", "light", "dark"] as const;
type Theme = (typeof THEMES)[number];

export const theme = signal<Theme>(THEMES.find((name) => name === readStored("theme")) ?? "system");
const prefersDark = signal(false);

/** The color scheme in effect. Canvas components read this signal, so that they repaint when it changes. */
export const scheme = computed(() => (theme.value === "system" ? (prefersDark.value ? "dark" : "light") : theme.value));

export function followTheme(): void {
  const preference = matchMedia("(prefers-color-scheme: dark)");
  prefersDark.value = preference.matches;
  preference.addEventListener("change", () => {
    prefersDark.value = preference.matches;
  });
  effect(() => {
    document.documentElement.dataset.theme = theme.value;
    store("theme", theme.value);
  });
}

/** Returns the current value of a CSS color variable, for painting on a canvas. */
export function colorOf(name: string): string {
  const probe = document.body.appendChild(document.createElement("span"));
  probe.style.color = `var(--${name})`;
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
}
