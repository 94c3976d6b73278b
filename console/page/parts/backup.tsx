/** The backup card. It shows the time spans to which the data can be restored, and the named backups. */

import type { BackupView } from "../../api/views.ts";
import { ActionButton } from "../actions/buttons.tsx";
import { countOf, formatBytes, formatMoment, formatSpan, formatWhole } from "../core/format.ts";
import { Badge, Card, Empty, Fact, Notice, Prose } from "./elements.tsx";
import { usePages } from "./pages.tsx";

const LEVELS = {
  healthy: "ok",
  ready: "ok",
  starting: "info",
  pending: "info",
  failing: "error",
  failed: "error",
  unknown: "unknown",
} as const;

export function Backup({ backup, nowMs, table }: { backup: BackupView | null; nowMs: number; table?: string }) {
  const { shown, pager } = usePages(backup?.named ?? [], 3);
  if (backup === null) {
    return (
      <Card title="Backup">
        <Empty title={table === undefined ? "This cluster has no backup" : "This table is not archived"}>
          Set <code>spec.backup</code> of the PikaCluster to restore to any point in time.
        </Empty>
      </Card>
    );
  }
  const action = { kind: "backUp", name: "", tables: table === undefined ? undefined : [table] } as const;
  const { lastBaseCopyMs, copy, check } = backup;
  const untilMs = backup.windows.at(-1)?.untilMs;
  const ago = (timeMs: number | null) => (timeMs === null ? "None yet" : `${formatSpan(nowMs - timeMs)} ago`);
  return (
    <Card
      title="Backup"
      note={<Badge level={LEVELS[backup.health]} text={backup.health} />}
      tools={<ActionButton action={action} isSmall />}
    >
      <div class="card-body">
        {backup.problem !== null && (
          <Notice level="warning">
            <Prose text={backup.problem} />
          </Notice>
        )}
        <Windows windows={backup.windows} nowMs={nowMs} />
        <dl class="facts">
          <Fact name="Latest restorable">{ago(untilMs ?? null)}</Fact>
          <Fact name="Base copy">
            {copy ? `${formatWhole(copy.doneSlots)} of ${countOf(copy.totalSlots, "slot")}` : ago(lastBaseCopyMs)}
          </Fact>
          {check !== null && (
            <Fact name="Last check">{check === "pending" ? "None yet" : `${check.result}, ${ago(check.timeMs)}`}</Fact>
          )}
          {backup.windows.length > 1 && <Fact name="Gaps">{backup.windows.length - 1}</Fact>}
        </dl>
      </div>
      <ul class="rows named" aria-label="Named backups">
        {shown.map(({ name, state, timeMs, sizeBytes, problem }) => (
          <li key={name}>
            <span class="strong">{name}</span>
            <span class="muted">{problem ?? (timeMs === null ? "" : formatMoment(timeMs))}</span>
            {sizeBytes !== null && <span class="muted">{formatBytes(sizeBytes)}</span>}
            <Badge level={LEVELS[state]} text={state} />
          </li>
        ))}
      </ul>
      {pager}
    </Card>
  );
}

function Windows({ windows, nowMs }: { windows: BackupView["windows"]; nowMs: number }) {
  const startMs = windows[0]?.fromMs;
  if (startMs === undefined) return <p class="muted">Nothing can be restored until the first base copy is complete.</p>;
  const percentOf = (spanMs: number) => `${(spanMs / Math.max(1, nowMs - startMs)) * 100}%`;
  const texts = windows.map(({ fromMs, untilMs }) => `${formatMoment(fromMs)} to ${formatMoment(untilMs)}`);
  return (
    <div>
      <div class="windows" role="img" aria-label={`Restorable from ${texts.join(", and from ")}`}>
        {windows.map(({ fromMs, untilMs }, index) => (
          <span
            key={fromMs}
            class="window"
            title={texts[index]}
            style={{ left: percentOf(fromMs - startMs), width: percentOf(untilMs - fromMs) }}
          />
        ))}
      </div>
      <p class="ends muted">
        <span>Restorable from {formatMoment(startMs)}</span>
        <span>now</span>
      </p>
    </div>
  );
}
