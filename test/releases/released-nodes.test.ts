import { describeReleasedNode } from "./released-nodes.ts";
import { outerReleasesWith } from "./releases.ts";

for (const release of outerReleasesWith("alone-killed.tar.br")) describeReleasedNode(release);
