import { describeReleasedNode } from "./released-nodes.ts";
import { releasesWith } from "./releases.ts";

for (const release of releasesWith("alone-killed.tar.br")) describeReleasedNode(release);
