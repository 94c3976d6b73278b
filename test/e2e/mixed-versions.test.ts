import { describeMixedVersions } from "../releases/mixed-versions.ts";

describeMixedVersions();
