/** Writes the two parts of the sample data. */

import type { Redis } from "ioredis";
import { writeFirst, writeSecond } from "./sample-data.ts";
import { writeFirstAtLevelFive, writeSecondAtLevelFive, writeStagedPages } from "./sample-level-five.ts";
import { writeFirstAtLevelFour, writeSecondAtLevelFour } from "./sample-level-four.ts";
import { writeFirstAtLevelSeven, writeSecondAtLevelSeven } from "./sample-level-seven.ts";
import { writeFirstAtLevelSix, writeSecondAtLevelSix } from "./sample-level-six.ts";
import { writeFirstAtLevelThree, writeSecondAtLevelThree } from "./sample-level-three.ts";
import { writeAcrossSlots, writeFirstAtLevelTwo, writeSecondAtLevelTwo } from "./sample-level-two.ts";

export async function writeFirstPart(redis: Redis): Promise<void> {
  await writeFirst(redis);
  await writeFirstAtLevelTwo(redis);
  await writeFirstAtLevelThree(redis);
  await writeFirstAtLevelFour(redis);
  await writeFirstAtLevelFive(redis);
  await writeFirstAtLevelSix(redis);
  await writeFirstAtLevelSeven(redis);
}

export async function writeSecondPart(redis: Redis, hasOneLeader: boolean): Promise<void> {
  await writeSecond(redis);
  await writeSecondAtLevelTwo(redis);
  if (hasOneLeader) await writeAcrossSlots(redis);
  await writeSecondAtLevelThree(redis);
  await writeSecondAtLevelFive(redis);
  if (hasOneLeader) await writeStagedPages(redis);
  await writeSecondAtLevelSix(redis);
  await writeSecondAtLevelSeven(redis);
  await writeSecondAtLevelFour(redis);
}
