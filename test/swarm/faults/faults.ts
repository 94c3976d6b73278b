/** All faults that a step can inject, by name. */

import { ARCHIVE_FAULTS } from "./archive-faults.ts";
import { CLOUD_FAULTS } from "./cloud-faults.ts";
import { CONTROL_FAULTS } from "./control-faults.ts";
import { DISK_FAULTS } from "./disk-faults.ts";
import { GROWTH_FAULTS } from "./growth-faults.ts";
import { PROCESS_FAULTS } from "./process-faults.ts";
import { READ_ONLY_FAULTS } from "./read-only-faults.ts";
import { REPLACEMENT_FAULTS } from "./replacement-faults.ts";
import { RESTART_FAULTS } from "./restart-faults.ts";
import { RESTORE_FAULTS } from "./restore-faults.ts";
import { SPEC_FAULTS } from "./spec-faults.ts";

export const FAULTS = {
  ...PROCESS_FAULTS,
  ...CONTROL_FAULTS,
  ...REPLACEMENT_FAULTS,
  ...RESTART_FAULTS,
  ...DISK_FAULTS,
  ...CLOUD_FAULTS,
  ...GROWTH_FAULTS,
  ...SPEC_FAULTS,
  ...READ_ONLY_FAULTS,
  ...ARCHIVE_FAULTS,
  ...RESTORE_FAULTS,
} as const;

export type FaultName = keyof typeof FAULTS;
