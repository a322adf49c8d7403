"""The console in Debian's headless Chromium. Controls are found by their visible labels."""
import contextlib
import os
import pathlib
import shutil
from collections.abc import Iterator

import pytest
from console_api import wait_for
from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.keys import Keys

# A name that resolves to the test's own brokers, as that of a site with DNS rebinding would.
FOREIGN_NAME = "rebound.test"

FIND = """
const [selector, label] = arguments;
const scope = document.querySelector('dialog[open]') ?? document;
const labelOf = (element) => element.getAttribute('aria-label') ?? element.closest('.field')?.firstChild.textContent
    ?? (element.closest('label') ?? element).textContent;
return [...scope.querySelectorAll(selector)].find((element) => labelOf(element).trim().startsWith(label));
"""
ROWS = """
const rows = document.querySelectorAll(`table[aria-label="${arguments[0]}"] tbody tr`);
return [...rows].map((row) => [...row.cells].map((cell) => cell.textContent.trim()));
"""
CUT_OFF_TABLES = """
const excess = ({ parentElement: box }) => box.scrollWidth - box.clientWidth;
return [...document.querySelectorAll('table')].filter(excess).map((table) => `${table.ariaLabel}: ${excess(table)} px`);
"""


class Page:
    """`with Page(address) as page:` opens a browser for the console at that host and port.

    With `home`, the browser presents the client certificate that is stored in that home directory.
    """

    def __init__(self, address, home=None):
        self.address = address
        browser, driver = shutil.which("chromium"), shutil.which("chromedriver")
        if not browser or not driver:
            pytest.skip("needs chromium and chromedriver, which Ubuntu has only as a snap")
        options = webdriver.ChromeOptions()
        options.binary_location = browser
        # Chromium's sandbox does not start as root or in most containers. No other name resolves.
        for flag in ("--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server",
                     "--disable-background-networking", "--window-size=1280,1040",
                     f"--host-resolver-rules=MAP {FOREIGN_NAME} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"):
            options.add_argument(flag)
        options.accept_insecure_certs = True  # The tests make their own CA.
        options.set_capability("goog:loggingPrefs", {"browser": "SEVERE"})
        if home:
            options.add_experimental_option("prefs", {"profile.content_settings.exceptions.auto_select_certificate": {
                f"https://{address},*": {"setting": {"filters": [{}]}}}})
        environment = {**os.environ, "HOME": str(home)} if home else None
        self.driver = webdriver.Chrome(service=Service(driver, env=environment), options=options)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.driver.quit()

    def script(self, source, *arguments):
        return self.driver.execute_script(source, *arguments)

    def open(self, route, origin=None):
        self.script("document.querySelector('dialog[open]')?.close()")
        self.driver.get(f"{origin or 'http://' + self.address}/#/{route}")

    def text(self):
        return self.script("return document.body.innerText")

    def until(self, condition, what):
        try:
            return wait_for(condition, what, 30)
        except AssertionError as error:
            raise AssertionError(f"{error}; the page shows:\n{self.text()[:3000]}") from None

    def see(self, *texts):
        self.until(lambda: all(text in shown for shown in [self.text()] for text in texts), texts)

    def rows(self, table, condition=bool):
        """The cells of a table, once `condition` accepts them. Every table of the page must fit the window."""
        cells = self.until(lambda: condition(rows := self.script(ROWS, table)) and [rows], f"the table of {table}")[0]
        cut_off = self.script(CUT_OFF_TABLES)
        assert not cut_off, f"tables are cut off: {cut_off}"
        return cells

    def find(self, selector, label):
        """The first such element whose label begins so. An open dialog hides the others."""
        return self.until(lambda: self.script(FIND, selector, label), f"{selector} {label!r}")

    def press(self, label):
        """Activates a button or a link by keyboard."""
        self.find("button, a", label).send_keys(Keys.ENTER)

    def fill(self, label, value):
        self.find("input, textarea", label).send_keys(Keys.CONTROL, "a", Keys.NULL, str(value))

    def choose(self, label, option):
        self.find("select", label).send_keys(option)

    def tick(self, label):
        self.find("input", label).send_keys(Keys.SPACE)

    def script_errors(self):
        """What the browser has logged, other than requests that failed."""
        return [entry["message"] for entry in self.driver.get_log("browser") if entry["source"] != "network"]

    def dialog(self) -> str:
        """The text of the open dialog, or else an empty one."""
        return str(self.script("return document.querySelector('dialog[open]')?.innerText ?? ''"))

    def see_in_dialog(self, *texts: str) -> None:
        self.until(lambda: all(text in shown for shown in [self.dialog()] for text in texts), texts)

    def poll_now(self) -> None:
        """Makes the page load its data again, as it does when its tab becomes visible."""
        self.script("document.dispatchEvent(new Event('visibilitychange'))")

    @contextlib.contextmanager
    def on_a_phone(self) -> Iterator[None]:
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                    {"width": 390, "height": 1040, "deviceScaleFactor": 1, "mobile": False})
        try:
            yield
        finally:
            self.driver.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})

    def picture(self, name):
        """Saves the page in both themes and at a phone's width, if VARVE_SCREENSHOTS names a folder."""
        folder = os.environ.get("VARVE_SCREENSHOTS")
        for theme in ("dark", "light") if folder else ():
            self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia",
                                        {"features": [{"name": "prefers-color-scheme", "value": theme}]})
            self.until(lambda theme=theme: self.script("return document.documentElement.dataset.theme") == theme, theme)
            self.driver.save_screenshot(str(pathlib.Path(folder) / f"{name}-{theme}.png"))
        if folder:
            with self.on_a_phone():
                self.driver.save_screenshot(str(pathlib.Path(folder) / f"{name}-phone.png"))


def submit(page: Page, button: str, confirm: str, **fields: object) -> None:
    """Opens a dialog, fills it in, confirms it, and waits until it has closed."""
    page.press(button)
    for label, value in fields.items():
        page.fill(label.replace("_", " "), value)
    page.picture(button.lower().replace(" ", "-"))
    page.press(confirm)
    page.until(lambda: not page.dialog(), "the dialog to close")
