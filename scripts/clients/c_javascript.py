"""Tests the AWS SDK for JavaScript, including Upload from lib-storage."""

import json
import shutil

import install
from c_go import ROOT, Program

SOURCE = ROOT / "scripts" / "clients" / "awsjs"


class Client(Program):
    name = "aws-sdk-js"

    def __init__(self, case):
        super().__init__(case)
        self.env["NODE_EXTRA_CA_CERTS"] = case.server.ca

    @staticmethod
    def install():
        install.debian(node="nodejs", npm="npm")
        install.pinned(install.cache("clients-js"), [SOURCE / "package.json", SOURCE / "package-lock.json"],
                       "npm", "ci", "--loglevel=error", "--no-audit", "--no-fund")

    @classmethod
    def build(cls, into):
        """Copies the program next to its packages, where Node looks for them."""
        cls.command = ["node", shutil.copy(SOURCE / "main.js", install.cache("clients-js"))]

    @staticmethod
    def version():
        return json.loads((install.cache("clients-js") / "node_modules/@aws-sdk/client-s3/package.json").read_text())["version"]
