/** The working memory of the nodes that tests build from parts. A test that changes it to cause a shortage must restore it. */

import { UNMEASURED_MEMORY } from "../../../node/resp/working-memory.ts";

export const testMemory = { ...UNMEASURED_MEMORY };
