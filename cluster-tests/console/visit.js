// Prints the time until each page of a console is usable, and optionally saves screenshots.
// Run `npm ci` here first. HIKYAKU_ADMIN_TOKEN_FILE names the token, if the port needs one.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { everyPage } from "./pages.js";
import { SHOW_MS, startBrowser } from "./support.js";

const DESKTOP = { width: 1440, height: 900 };
const LOOKS = /** @type {const} */ ([
  ["phone", "light", { width: 390, height: 844 }],
  ["dark", "dark", DESKTOP],
  ["light", "light", DESKTOP],
]);

const [url = "", directory] = process.argv.slice(2);
if (!/^https?:\/\//.test(url)) {
  console.error("usage: node visit.js http://HOST:ADMIN_PORT [SCREENSHOT_DIRECTORY]");
  process.exit(2);
}
const tokenFile = process.env.HIKYAKU_ADMIN_TOKEN_FILE;
const token = tokenFile ? readFileSync(tokenFile, "utf8").trim() : "";

const browser = await startBrowser();
try {
  const page = await browser.newPage({ viewport: DESKTOP });
  page.setDefaultTimeout(SHOW_MS);
  await page.addInitScript(
    (value) => location.host && sessionStorage.setItem("hikyaku.token", value),
    token,
  );
  for await (const { name, address, dataMs, ms } of everyPage(page, url)) {
    const slowest = await page.evaluate(() => {
      const requests = performance.getEntriesByType("resource");
      return new URL(requests.sort((one, other) => other.duration - one.duration)[0].name).pathname;
    });
    const times = `data at ${dataMs.toFixed(0)} ms, all panels at ${ms.toFixed(0)} ms`;
    console.log(`${name.padEnd(10)}${times}  ${address}  slowest request: ${slowest}`);
    for (const [look, colorScheme, { width, height }] of directory ? LOOKS : []) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height });
      // `main` scrolls, not the document, so `fullPage` would cut it off.
      const below = await page
        .locator("main")
        .evaluate((main) => main.scrollHeight - main.clientHeight);
      await page.setViewportSize({ width, height: height + below });
      await page.screenshot({ path: join(directory, `${name}-${look}.png`) });
    }
    await page.setViewportSize(DESKTOP);
  }
} finally {
  await browser.close();
}
