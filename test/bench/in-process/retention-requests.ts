/** The requests of one table's retention in a day, on a virtual clock. Two LISTs an hour of these are shared by all tables. */

import { IDLE_SEAL_MS } from "../../../node/meta/api/backup-api.ts";
import { RetentionDays } from "../../support/backup/retention-days.ts";

/** A busy table's log objects of a week would take minutes, and the retention's length adds only pages of base copies. */
const LIVES = {
  idle: { slots: 64, retentionDays: 7, sealMs: IDLE_SEAL_MS, copyHours: 24 },
  busy: { slots: 64, retentionDays: 1, sealMs: 2000, copyHours: 24 },
  "busy, copied every 2 hours": { slots: 64, retentionDays: 1, sealMs: 2000, copyHours: 2 },
};

for (const [name, life] of Object.entries(LIVES)) {
  const days = new RetentionDays({ ...life, graceHours: 24 });
  await days.passHours((life.retentionDays + 2) * 24 + 6);
  process.stdout.write(`${name}: ${JSON.stringify(await days.passHours(24))}\n`);
  await days.restart();
  process.stdout.write(`${name}, with a restart: ${JSON.stringify(await days.passHours(24))}\n`);
}
