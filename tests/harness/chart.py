"""Renders the Helm chart without a cluster. Helm runs only once for the same arguments."""

import functools
import json
import os
import re
import subprocess

import yaml

from harness.paths import BUILD, ROOT

CHART = ROOT / "deploy/helm/curve"


@functools.cache
def helm(*arguments, stdin=""):
    # Helm exits so soon that collecting its garbage only costs time.
    environment = os.environ | {"GOGC": "off", "KUBECONFIG": os.devnull}
    command = [BUILD / "bin/helm", *arguments]
    return subprocess.run(command, input=stdin, env=environment, capture_output=True, text=True)


def template(values, version="1.34.0", chart=CHART, apis=(), flags=()):
    options = ["--namespace=storage", f"--kube-version={version}", "--values=-", *flags]
    options += [f"--api-versions={api}" for api in apis]
    return helm("template", "curve", chart, *options, stdin=json.dumps(values, sort_keys=True))


@functools.cache
def _as_json(document):
    return json.dumps(yaml.load(document, yaml.CSafeLoader))


def manifests(text):
    """Most documents are the same in all renderings, so each is parsed as YAML only once."""
    documents = re.split(r"(?m)^---$", text)
    return list(filter(None, (json.loads(_as_json(each)) for each in documents)))


def render(values=None, **options):
    """The objects by kind and name. That of a Job is without its digest."""
    done = template(values or {}, **options)
    assert done.returncode == 0, done.stderr
    objects = manifests(done.stdout)
    names = [
        re.sub("(?<=-pool)-.{8}$|(?<=-preflight)-.{8}$", "", each["metadata"]["name"])
        for each in objects
    ]
    found = {(each["kind"], name): each for each, name in zip(objects, names, strict=True)}
    assert len(found) == len(objects)
    return found


def pods(objects):
    return {
        name: each["spec"]["template"]["spec"]
        for (_, name), each in objects.items()
        if "template" in each.get("spec", {})
    }
