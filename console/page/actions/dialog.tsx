/**
 * The components that all dialogs share.
 * They use the browser's native modal dialog, which traps the focus and restores it on closing.
 */

import type { ComponentChildren } from "preact";
import { useEffect, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { after } from "../clock.ts";
import { Icon } from "../parts/icon.tsx";
import { type Reply, request } from "../state/server.ts";
import { asked } from "./buttons.tsx";

const TYPING_PAUSE_MS = 250;
const COPIED_MS = 2000;

export function Dialog(props: {
  title: string;
  closeLabel: string;
  /** True while an action is in flight. The dialog then resists closing, so that the user waits for the outcome. */
  isBusy?: boolean;
  button?: ComponentChildren;
  children: ComponentChildren;
}) {
  const [ref, close] = [useRef<HTMLDialogElement>(null), useRef<HTMLButtonElement>(null)];
  const id = useId();
  useLayoutEffect(() => ref.current?.showModal(), []);
  // Focus the first input, or else the close button, so that a stray Enter confirms nothing.
  // This runs again when `closeLabel` changes, because the confirm button disappears then.
  useLayoutEffect(() => (ref.current?.querySelector("input") ?? close.current)?.focus(), [props.closeLabel]);
  const onClose = () => {
    asked.value = null;
  };
  return (
    <dialog
      ref={ref}
      aria-labelledby={id}
      onClose={onClose}
      onCancel={(event) => props.isBusy && event.preventDefault()}
    >
      <h2 id={id}>{props.title}</h2>
      <div class="dialog-body">{props.children}</div>
      <footer>
        <button
          ref={close}
          type="button"
          class="button"
          aria-disabled={props.isBusy}
          onClick={() => props.isBusy || ref.current?.close()}
        >
          {props.closeLabel}
        </button>
        {props.button}
      </footer>
    </dialog>
  );
}

export interface Answer<T> {
  /** The newest reply. Unless `isCurrent` is true, it answers an earlier request. */
  readonly reply: Reply<T> | null;
  readonly isCurrent: boolean;
}

/** Posts a read-only request and returns its reply. Posts again whenever `body` or `attempt` changes. */
export function useAnswer<T>(path: string, body: object, attempt = 0): Answer<T> {
  const question = JSON.stringify([body, attempt]);
  const [answered, setAnswered] = useState<{ question: string; reply: Reply<T> } | null>(null);
  useEffect(() => {
    let isWanted = true;
    const cancel = after(answered === null ? 0 : TYPING_PAUSE_MS, async () => {
      const reply = await request<T>(path, body);
      if (isWanted) setAnswered({ question, reply });
    });
    return () => {
      isWanted = false;
      cancel();
    };
  }, [question]);
  return { reply: answered?.reply ?? null, isCurrent: answered?.question === question };
}

export function Field(props: {
  label: string;
  value: string;
  hint?: string;
  isNumber?: boolean;
  onChange: (text: string) => void;
}) {
  return (
    <label class="field">
      {props.label}
      <input
        type="text"
        inputMode={props.isNumber ? "numeric" : "text"}
        autocomplete="off"
        spellcheck={false}
        placeholder={props.hint}
        value={props.value}
        onInput={(event) => props.onChange(event.currentTarget.value)}
      />
    </label>
  );
}

/** Text to copy. If the browser refuses the clipboard, the button selects the text. */
export function Snippet({ label, text }: { label: string; text: string }) {
  const ref = useRef<HTMLPreElement>(null);
  const [result, setResult] = useState("");
  useEffect(() => after(COPIED_MS, () => setResult("")), [result]);
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(text);
      setResult("Copied");
    } catch {
      if (ref.current) getSelection()?.selectAllChildren(ref.current);
      setResult("Selected: copy it with the keyboard");
    }
  };
  return (
    <div class="snippet">
      <header>
        <span>{label}</span>
        <span role="status">{result}</span>
        <button type="button" class="button small" aria-label={`Copy ${label}`} onClick={copy}>
          <Icon name="copy" />
          Copy
        </button>
      </header>
      <pre ref={ref}>{text}</pre>
    </div>
  );
}
