/**
 * The dialog that previews an action, asks for confirmation, and shows the outcome.
 * Only the preview on the screen can be confirmed.
 */

import { signal } from "@preact/signals";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Action, Outcome, Preview, Refusal } from "../../api/views.ts";
import { Notice, Prose } from "../parts/elements.tsx";
import { frame } from "../state/polling.ts";
import { DISCONNECTED, type Reply, request } from "../state/server.ts";
import { ACTION_LABELS } from "./buttons.tsx";
import { Dialog, Field, Snippet, useAnswer } from "./dialog.tsx";

/** Returns a default backup name with the time in UTC, such as `manual-20261227-093000`. */
function suggestName(): string {
  const time = new Date(frame.peek()?.nowMs ?? 0).toISOString();
  return `manual-${time.slice(0, 19).replace(/[-:]/g, "").replace("T", "-")}`;
}

/** The outcomes that arrived after their dialog was closed. A browser closes even a busy dialog at the second Escape. */
const lateOutcomes = signal<readonly { readonly title: string; readonly reply: Reply<Outcome> }[]>([]);

/** Shows each late outcome until the user dismisses it. */
export function LateOutcomes() {
  const dismiss = (index: number) => {
    lateOutcomes.value = lateOutcomes.value.toSpliced(index, 1);
  };
  return (
    <>
      {lateOutcomes.value.map(({ title, reply }, index) => (
        <Notice key={index} level={reply.refusal ? "error" : "ok"}>
          <b>{title}:</b> {reply.refusal ? <Failure refusal={reply.refusal} /> : <Prose text={reply.value.message} />}{" "}
          <button type="button" class="link" onClick={() => dismiss(index)}>
            Dismiss
          </button>
        </Notice>
      ))}
    </>
  );
}

function Failure({ refusal }: { refusal: Refusal }) {
  return (
    <>
      <Prose text={refusal.error} />
      {refusal.code === DISCONNECTED && " The action may have started. Check the events before you repeat it."}
    </>
  );
}

export function ActionDialog({ action }: { action: Action }) {
  const [name, setName] = useState(suggestName);
  const [attempt, setAttempt] = useState(0);
  const [outcome, setOutcome] = useState<Reply<Outcome> | "pending" | null>(null);
  const isOpen = useRef(true);
  useLayoutEffect(
    () => () => {
      isOpen.current = false;
    },
    [],
  );
  const body = action.kind === "backUp" ? { ...action, name } : action;
  const { reply, isCurrent } = useAnswer<Preview>("/api/actions/preview", body, attempt);
  const preview = reply === null || reply.refusal ? null : reply.value;
  const title = preview?.title ?? ACTION_LABELS[action.kind];
  if (outcome !== null && outcome !== "pending" && !outcome.refusal) {
    return (
      <Dialog title={title} closeLabel="Done">
        <Notice level="ok">
          <Prose text={outcome.value.message} />
        </Notice>
      </Dialog>
    );
  }
  const isBusy = outcome === "pending";
  const confirmation = isCurrent && !isBusy ? (preview?.confirmation ?? null) : null;
  const confirm = async () => {
    if (confirmation === null) return;
    setOutcome("pending");
    const answer = await request<Outcome>("/api/actions/confirm", { confirmation });
    if (!isOpen.current) {
      lateOutcomes.value = [...lateOutcomes.value, { title, reply: answer }];
      scrollTo(0, 0);
      return;
    }
    setOutcome(answer);
    if (answer.refusal) setAttempt(attempt + 1);
  };
  const button = (
    <button type="button" class="button primary" aria-disabled={confirmation === null} onClick={confirm}>
      {isBusy ? "Working…" : ACTION_LABELS[action.kind]}
    </button>
  );
  const failure = isBusy ? undefined : outcome?.refusal;
  return (
    <Dialog title={title} closeLabel="Close" isBusy={isBusy} button={button}>
      {action.kind === "backUp" && <Field label="Name of the backup" value={name} onChange={setName} />}
      {failure && (
        <Notice level="error">
          <Failure refusal={failure} />
        </Notice>
      )}
      {reply === null && <p class="muted">Preparing the preview…</p>}
      {reply?.refusal && (
        <Notice level="error">
          <Prose text={reply.refusal.error} />{" "}
          <button type="button" class="link" onClick={() => setAttempt(attempt + 1)}>
            Try again
          </button>
        </Notice>
      )}
      {preview && <PreviewBody preview={preview} />}
    </Dialog>
  );
}

function PreviewBody({ preview }: { preview: Preview }) {
  const notices = (level: "error" | "warning", texts: readonly string[]) =>
    texts.map((text) => (
      <Notice key={text} level={level}>
        <Prose text={text} />
      </Notice>
    ));
  return (
    <>
      <p>
        <Prose text={preview.summary} />
      </p>
      {notices("error", preview.blockers)}
      {notices("warning", preview.warnings)}
      {frame.value?.cluster.isReadOnly && (
        <Notice level="info">
          {frame.value.cluster.hasReadOnlyToken
            ? "This console has only the read-only token. The command needs the cluster secret."
            : "This console is read-only. Run the command in a shell."}
        </Notice>
      )}
      {preview.steps.length > 0 && (
        <ul class="steps" aria-label="What will happen">
          {preview.steps.map((step, index) => (
            <li key={index}>
              <Prose text={step} />
            </li>
          ))}
        </ul>
      )}
      <Snippet label="Shell command" text={preview.command} />
      {preview.manifest && (
        <>
          <p class="muted">
            <Prose text={preview.manifest.advice} />
          </p>
          <Snippet label="YAML" text={preview.manifest.yaml} />
        </>
      )}
    </>
  );
}
