/** Sends a request to the managers, and retries it while they are temporarily unavailable. */

import { codeOf } from "../../../node/base/errors.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { waitFor } from "../wait-for.ts";

/** A manager on a busy machine may miss the client's deadline, or lose its lease for a moment. */
const TRANSIENT = ["ManagerUnavailable", "NoLeader", "Busy", "StoreUnavailable"];

/** Calls `question` again after each transient error, and closes the client at the end. @throws any other error of `question`. */
export async function askManagers<T>(
  client: ManagerClient,
  question: (client: ManagerClient) => Promise<T>,
): Promise<T> {
  const attempt = async () => {
    const [result] = await Promise.allSettled([question(client)]);
    if (result.status === "rejected" && TRANSIENT.includes(codeOf(result.reason) ?? "")) throw result.reason;
    return result;
  };
  const result = await waitFor(attempt, { what: "an answer of the managers" }).finally(() => client.close());
  if (result.status === "rejected") throw result.reason;
  return result.value;
}
