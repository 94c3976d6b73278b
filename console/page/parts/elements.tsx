/** The small elements that all views are made of. */

import type { ComponentChildren } from "preact";
import { useId } from "preact/hooks";
import { formatFineShare } from "../../../node/base/text/format-share.ts";
import type { HealthLevel, Severity } from "../../api/views.ts";
import { capitalize, formatShare } from "../core/format.ts";
import { Icon } from "./icon.tsx";

interface Parent {
  readonly children: ComponentChildren;
}

export function Card(props: Parent & { title: string; note?: ComponentChildren; tools?: ComponentChildren }) {
  const id = useId();
  return (
    <section class="card" aria-labelledby={id}>
      <header class="card-head">
        <h2 id={id}>{props.title}</h2>
        {props.note && <p class="muted">{props.note}</p>}
        {props.tools && <div class="tools">{props.tools}</div>}
      </header>
      {props.children}
    </section>
  );
}

export function Badge({ level, text }: { level: HealthLevel | Severity; text: string }) {
  return (
    <span class={`badge level-${level}`}>
      <Icon name={level} />
      {capitalize(text)}
    </span>
  );
}

export function NoPassword() {
  return (
    <span class="chip no-password">
      <Icon name="unlocked" />
      no password
    </span>
  );
}

export function Notice({ level, children }: Parent & { level: Severity | "ok" }) {
  return (
    <div class={`notice level-${level}`} role={level === "error" ? "alert" : "status"}>
      <Icon name={level} />
      <div>{children}</div>
    </div>
  );
}

/** Renders a message from the server, in which backticks mark a command. Never use it for users' keys or arguments. */
export function Prose({ text }: { text: string }) {
  return (
    <>{text.split(/`([^`]+)`/).map((part, index) => (index % 2 === 1 ? <code key={index}>{part}</code> : part))}</>
  );
}

/**
 * Renders user data, such as a key, literally. Long text is clipped after two lines, but the tooltip and a copied selection have
 * all of it.
 */
export function Verbatim({ text }: { text: string }) {
  return (
    <code class="verbatim" title={text}>
      {text}
    </code>
  );
}

export function Empty({ title, children }: Partial<Parent> & { title: string }) {
  return (
    <div class="empty">
      <p class="strong">{title}</p>
      {children && <p class="muted">{children}</p>}
    </div>
  );
}

/** A bar that illustrates the figure beside it. Screen readers skip the bar. */
export function Bar({ share, level = "info" }: { share: number; level?: Severity }) {
  return (
    <span class={`bar level-${level}`} aria-hidden="true">
      <span style={{ width: `${Math.min(Math.max(share, 0), 1) * 100}%` }} />
    </span>
  );
}

/** A share as a bar and a percentage. The share of a limit has a `level`, and is shown in whole percent. */
export function Share({ share, level }: { share: number; level?: Severity }) {
  return (
    <span class="share">
      <Bar share={share} level={level ?? "info"} />
      <span>{level === undefined ? formatFineShare(share) : formatShare(share)}</span>
    </span>
  );
}

export function Fact({ name, children }: Parent & { name: string }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}

export function Segments<T extends string>(props: {
  label: string;
  value: T;
  options: readonly { readonly value: T; readonly label: ComponentChildren; readonly title?: string }[];
  onChange: (value: T) => void;
}) {
  return (
    <fieldset class="segments" aria-label={props.label}>
      {props.options.map(({ value, label, title }) => (
        <button
          key={value}
          type="button"
          title={title}
          aria-label={title}
          aria-pressed={value === props.value}
          onClick={() => props.onChange(value)}
        >
          {label}
        </button>
      ))}
    </fieldset>
  );
}

export function Search({ label, value, onChange }: { label: string; value: string; onChange: (text: string) => void }) {
  return (
    <span class="search">
      <Icon name="search" />
      <input
        type="search"
        aria-label={label}
        placeholder={label}
        value={value}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </span>
  );
}
