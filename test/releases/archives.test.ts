import { describeReleasedArchive, testLatestMoment } from "./released-archives.ts";
import { NEWEST_RELEASE, releasesWith } from "./releases.ts";

// The latest moment needs both the copies and the log. all-releases.test.ts has the other checks of the older archives.
for (const release of releasesWith("archive.tar.br")) if (release !== NEWEST_RELEASE) testLatestMoment(release);
describeReleasedArchive(NEWEST_RELEASE);
