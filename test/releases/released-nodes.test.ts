import { testKillsWhileOpening, testReleasedNode } from "./released-nodes.ts";
import { NEWEST_RELEASE, releasesWith } from "./releases.ts";

// A killed node leaves both a database and a log to replay. all-releases.test.ts has the other sets.
for (const release of releasesWith("alone-killed.tar.br")) testReleasedNode(release, "alone-killed");
testReleasedNode(NEWEST_RELEASE, "alone-approximate");
testKillsWhileOpening(NEWEST_RELEASE);
