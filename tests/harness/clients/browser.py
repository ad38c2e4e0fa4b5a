"""Headless Chromium, and the steps that tests of the dashboard take in it."""

import contextlib
import json
import re
import shlex
import shutil
import socket
import sys
import tempfile
from pathlib import Path

import pytest
from playwright.sync_api import expect, sync_playwright

# The shell has the same engine, and opens a page in half the time because it builds no window.
_PROGRAMS = ("chromium-headless-shell", "chromium", "google-chrome")
CHROMIUM = next(filter(None, map(shutil.which, _PROGRAMS)), None)
needs_chromium = pytest.mark.skipif(not CHROMIUM, reason="no chromium or google-chrome in PATH")

# These keep the browser off the network.
CHROMIUM_FLAGS = [
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]
PATIENCE_MS = 60_000
SECCOMP_RUN = Path(__file__).parents[3] / "tools/seccomp-run"


def _launcher_without_netlink(directory):
    """Chromium fails its requests when it sees the host's addresses change, as in other tests."""
    is_netlink = {"index": 0, "op": "SCMP_CMP_EQ", "value": socket.AF_NETLINK}
    is_route = {"index": 2, "op": "SCMP_CMP_EQ", "value": socket.NETLINK_ROUTE}
    rule = {"names": ["socket"], "action": "SCMP_ACT_ERRNO", "args": [is_netlink, is_route]}
    profile, launcher = Path(directory, "profile.json"), Path(directory, "chromium")
    profile.write_text(json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [rule]}))
    command = shlex.join(map(str, [sys.executable, SECCOMP_RUN, profile, CHROMIUM]))
    launcher.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    launcher.chmod(0o755)
    return launcher


@contextlib.contextmanager
def chromium():
    expect.set_options(timeout=PATIENCE_MS)
    with sync_playwright() as playwright, tempfile.TemporaryDirectory() as directory:
        launcher = _launcher_without_netlink(directory)
        launched = playwright.chromium.launch(executable_path=launcher, args=CHROMIUM_FLAGS)
        yield launched
        launched.close()


@contextlib.contextmanager
def signed_in(browser, link):
    """An exception, a breach of the policy or a request elsewhere fails the test."""
    with browser.new_context(ignore_https_errors=True) as context:
        context.set_default_timeout(PATIENCE_MS)
        opened, errors, messages, urls = context.new_page(), [], [], []
        opened.on("pageerror", lambda error: errors.append(error.stack))
        opened.on("console", lambda message: messages.append(message.text))
        opened.on("request", lambda request: urls.append(request.url))
        opened.goto(link)
        expect(opened.get_by_role("heading", name="Overview")).to_be_visible()
        yield opened
    assert errors == []
    assert [text for text in messages if "Content Security Policy" in text] == []
    assert [url for url in urls if not url.startswith(link.partition("#")[0])] == []


def card(page, title):
    return page.get_by_role("region", name=title)


def figure(page, title, name):
    return card(page, title).locator(f"dt:text-is('{name}') + dd")


def button(within, name):
    return within.get_by_role("button", name=name, exact=True)


def follow(page, name):
    """Waits for the link's view, because the old one stays for a moment after the click."""
    page.get_by_role("link", name=name, exact=True).first.click()
    heading = re.compile(f"(^|/ ){re.escape(name)}$")
    expect(page.get_by_role("heading", level=1)).to_have_text(heading)


def submit(page, *values):
    """Fills the open form's fields in order, and sends it."""
    for index, value in enumerate(values):
        page.get_by_role("dialog").get_by_role("textbox").nth(index).fill(value)
    page.keyboard.press("Enter")


def act(page, action, *values):
    button(page, action).click()
    submit(page, *values)
    expect(page.locator("dialog")).to_have_text([])  # a failure shows the form's error
