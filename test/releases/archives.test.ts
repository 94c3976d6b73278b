import { describeReleasedArchive } from "./released-archives.ts";
import { outerReleasesWith } from "./releases.ts";

for (const release of outerReleasesWith("archive.tar.br")) describeReleasedArchive(release);
