import { describeReleasedStandby } from "../releases/released-standbys.ts";
import { outerReleasesWith } from "../releases/releases.ts";

for (const release of outerReleasesWith("standby.tar.br")) describeReleasedStandby(release);
