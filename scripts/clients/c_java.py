"""Tests the AWS SDK for Java, with both its client and its transfer manager."""

import install
from c_go import ROOT, Program

SOURCE = ROOT / "scripts" / "clients" / "awsjava"


class Client(Program):
    name = "aws-sdk-java"

    @staticmethod
    def install():
        install.debian(javac="default-jdk-headless", mvn="maven")
        into = install.cache("clients-java")
        install.pinned(into, [SOURCE / "pom.xml"], "mvn", "--quiet", "--batch-mode", f"-Dmaven.repo.local={into / 'repository'}",
                       "dependency:copy-dependencies", "-DoutputDirectory=lib", instead="lib")

    @classmethod
    def build(cls, into):
        libraries = install.cache("clients-java") / "lib" / "*"
        install.command("javac", "-cp", libraries, "-d", into / "java", *SOURCE.glob("*.java"))
        cls.command = ["java", "-cp", f"{libraries}:{into / 'java'}", "Main"]

    @staticmethod
    def version():
        return next((install.cache("clients-java") / "lib").glob("s3-2*.jar")).stem.removeprefix("s3-")


class Transfer(Client):
    """Runs the same program with the SDK's transfer manager."""

    name = "aws-sdk-java-transfer"
    without = dict.fromkeys(("range", "head", "copy", "rotate", "presign"), "that is left to aws-sdk-java's client")

    def __init__(self, case):
        super().__init__(case)
        self.env["HF_TRANSFER"] = "1"
