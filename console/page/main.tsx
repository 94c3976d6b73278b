/** Starts the console's page in the browser. */

import { render } from "preact";
import { App } from "./app.tsx";
import { followLocation } from "./state/location.ts";
import { followTheme } from "./state/theme.ts";

followTheme();
followLocation();
render(<App />, document.body);
