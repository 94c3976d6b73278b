/** Ties an OperatorGround to the hooks of the current suite. */

import { afterAll, afterEach, beforeAll } from "vitest";
import { OperatorGround } from "./operator-ground.ts";

/** Returns a ground that is open during the suite's tests. Its places last until the suite ends. */
export function useLastingGround(): OperatorGround {
  const ground = new OperatorGround();
  beforeAll(() => ground.connect(), 60_000);
  afterAll(() => ground.close(), 60_000);
  return ground;
}

/** Like `useLastingGround`, but each place ends with its test. */
export function useGround(): OperatorGround {
  const ground = useLastingGround();
  afterEach(() => ground.end(), 60_000);
  return ground;
}
