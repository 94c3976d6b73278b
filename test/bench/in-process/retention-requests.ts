/**
 * Counts the object-store requests that one table's backup retention makes in a day, on a virtual clock.
 * The counts include two LISTs per hour that all tables share.
 */

import { IDLE_SEAL_MS } from "../../../node/meta/api/backup-api.ts";
import { RetentionDays } from "../../support/backup/retention-days.ts";

/**
 * The simulated tables. The busy ones retain only one day, because simulating a week of their log objects would take minutes.
 * A longer retention would only add pages to the listing of base copies.
 */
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
