import { describeReleasedStandby } from "../releases/released-standbys.ts";
import { releasesWith } from "../releases/releases.ts";

for (const release of releasesWith("standby.tar.br")) describeReleasedStandby(release);
