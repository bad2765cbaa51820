"""Installs the dependencies of the clients. Registry packages go into the cache directory.
Debian packages are installed system-wide, if permitted."""

import functools
import importlib
import os
import pathlib
import shutil
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent


class Missing(Exception):
    """A dependency is missing and cannot be installed."""


class Unavailable(Missing):
    """The installer itself is missing. The client is skipped, unless CI_MUST_RUN=1 is set."""


def prepare(client: type) -> bool:
    """Installs a client's dependencies. Returns False if the client is skipped."""
    try:
        if hasattr(client, "install"):
            client.install()
    except Unavailable as e:
        if os.environ.get("CI_MUST_RUN") == "1":
            raise
        print(f"SKIPPED: {client.name}: {e}")
        return False
    return True


def cache(name):
    """Returns a subdirectory of the cache, which HOLDFAST_CACHE can override."""
    root = os.environ.get("HOLDFAST_CACHE") or pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "holdfast")
    path = pathlib.Path(root, name).absolute()
    path.mkdir(parents=True, exist_ok=True)
    return path


def command(*args, **kw):
    """Runs an installer and shows its output only if it fails."""
    p = subprocess.run([str(a) for a in args], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=1800, **kw)
    if p.returncode != 0:
        raise Missing(f"{args[0]} exit {p.returncode}: {p.stdout.decode(errors='replace').strip()[-600:]}")


def debian(**packages):
    """Ensures that the programs are on PATH. Arguments have the form program=package."""
    missing = [package for program, package in packages.items() if shutil.which(program) is None]
    if not missing:
        return
    if os.geteuid() != 0 or shutil.which("apt-get") is None:
        raise Missing(f"install {', '.join(missing)} first (these are Debian's names), or be root on a Debian")
    command("apt-get", "-qq", "update")
    command("apt-get", "-qq", "install", "--no-install-recommends", "--yes", *missing, env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"})


@functools.cache
def conda(name: str) -> pathlib.Path:
    """Installs a set of programs with scripts/conda, and returns their prefix."""
    p = subprocess.run([HERE.parent / "conda", name], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=1800)
    if p.returncode != 0:
        raise (Missing if shutil.which("micromamba") else Unavailable)(p.stderr.strip()[-600:])
    return pathlib.Path(p.stdout.strip())


def pinned(into, files, *install, instead=None):
    """Copies files into a directory and runs the install command there, unless it has already run
    for the same file contents. The result replaces the existing directory given by instead, if
    any."""
    now = b"".join(f.read_bytes() for f in files)
    done = into / (files[0].name + ".done")
    if done.exists() and done.read_bytes() == now:
        return
    for f in files:
        shutil.copy(f, into)
    if instead:
        shutil.rmtree(into / instead, ignore_errors=True)
    command(*install, cwd=into)
    done.write_bytes(now)


def python(name):
    """Imports a module from requirements-all.txt, installing those requirements into this virtual
    environment if needed."""
    requirements = HERE / "requirements-all.txt"
    pinned(pathlib.Path(sys.prefix), [requirements], sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-r", requirements)
    importlib.invalidate_caches()
    return importlib.import_module(name)
