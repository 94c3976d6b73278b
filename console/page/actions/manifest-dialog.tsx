/** The dialog that generates YAML for the user to copy into a manifest. The server validates the values, and applies nothing. */

import { useState } from "preact/hooks";
import type { Manifest, ManifestChange } from "../../api/views.ts";
import { Notice, Prose } from "../parts/elements.tsx";
import { CHANGE_LABELS } from "./buttons.tsx";
import { Dialog, Field, Snippet, useAnswer } from "./dialog.tsx";

interface FieldRow {
  readonly name: string;
  readonly label: string;
  readonly hint?: string;
  readonly isNumber?: boolean;
}

const FIELDS: Readonly<Record<ManifestChange["kind"], readonly FieldRow[]>> = {
  nodes: [{ name: "count", label: "Nodes", isNumber: true }],
  replicas: [{ name: "replicas", label: "Replicas of each slot", isNumber: true }],
  mode: [{ name: "mode", label: "Synchronous, Asynchronous or Consistent" }],
  quota: [
    { name: "maxBytes", label: "Maximum size", hint: "such as 20Gi or 1.5Gi" },
    { name: "maxOpsPerSecond", label: "Commands per second", hint: "no limit", isNumber: true },
    { name: "evictionPolicy", label: "Eviction policy", hint: "noeviction; others delete keys" },
  ],
};

export function ManifestDialog({ change }: { change: ManifestChange }) {
  const fields = FIELDS[change.kind];
  const [texts, setTexts] = useState<Record<string, string>>(() =>
    Object.fromEntries(Object.entries(change).map(([name, value]) => [name, `${value ?? ""}`])),
  );
  const values = fields.map(({ name, isNumber }) => {
    const text = texts[name]?.trim() ?? "";
    return [name, text === "" ? undefined : isNumber && /^\d+$/.test(text) ? Number(text) : text];
  });
  const { reply } = useAnswer<Manifest>("/api/manifest", { ...change, ...Object.fromEntries(values) });
  const subject = "table" in change ? `of ${change.table}` : "the cluster";
  return (
    <Dialog title={`${CHANGE_LABELS[change.kind]} ${subject}`} closeLabel="Close">
      <p class="muted">Your manifests stay the source of truth, so the console does not apply this change.</p>
      <div class="fields">
        {fields.map(({ name, ...field }) => (
          <Field
            key={name}
            {...field}
            value={texts[name] ?? ""}
            onChange={(text) => setTexts({ ...texts, [name]: text })}
          />
        ))}
      </div>
      {reply === null && <p class="muted">Preparing the YAML…</p>}
      {reply?.refusal && (
        <Notice level="error">
          <Prose text={reply.refusal.error} />
        </Notice>
      )}
      {reply && !reply.refusal && (
        <>
          {reply.value.warning && (
            <Notice level="warning">
              <Prose text={reply.value.warning} />
            </Notice>
          )}
          <Snippet label="YAML" text={reply.value.yaml} />
          <p class="muted">
            <Prose text={reply.value.advice} />
          </p>
        </>
      )}
    </Dialog>
  );
}
