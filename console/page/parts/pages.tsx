/** A hook that paginates a long list. */

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { formatWhole } from "../core/format.ts";

export interface Pages<T> {
  readonly shown: readonly T[];
  /** The buttons, if there is more than one page. */
  readonly pager: ComponentChildren;
}

/** @param subject identifies the list's contents, such as its filter. When it changes, the list returns to its first page. */
export function usePages<T>(items: readonly T[], size: number, subject = ""): Pages<T> {
  const [chosen, choose] = useState({ page: 0, subject });
  const last = Math.max(0, Math.ceil(items.length / size) - 1);
  const page = chosen.subject === subject ? Math.min(chosen.page, last) : 0;
  const shown = items.slice(page * size, (page + 1) * size);
  // Use `aria-disabled`, because a button with `disabled` would lose the focus.
  const button = (label: string, to: number) => (
    <button
      type="button"
      class="button small"
      aria-disabled={to < 0 || to > last}
      onClick={() => to >= 0 && to <= last && choose({ page: to, subject })}
    >
      {label}
    </button>
  );
  const pager = last > 0 && (
    <footer class="card-foot">
      <span class="muted">
        {formatWhole(page * size + 1)}–{formatWhole(page * size + shown.length)} of {formatWhole(items.length)}
      </span>
      <span class="tools">
        {button("Previous", page - 1)}
        {button("Next", page + 1)}
      </span>
    </footer>
  );
  return { shown, pager };
}
