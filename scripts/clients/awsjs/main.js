// The AWS SDK for JavaScript client for the compatibility matrix in scripts/clients. The argument
// names the step, and all other settings come from environment variables (see c_go.py).
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { createReadStream, readFileSync, statSync } from "node:fs";

import {
  CopyObjectCommand, CreateBucketCommand, GetObjectCommand, HeadBucketCommand, HeadObjectCommand, ListBucketsCommand,
  PutObjectCommand, S3Client, paginateListObjectsV2,
} from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";

const env = process.env;
const s3 = new S3Client({
  endpoint: env.HF_URL, region: "us-east-1", forcePathStyle: true, maxAttempts: 1,
  credentials: { accessKeyId: env.HF_ACCESS, secretAccessKey: env.HF_SECRET },
});
const Bucket = env.HF_BUCKET;
const path = (name) => `${env.HF_FILES}/${name}`;

function customer(key, prefix = "") {
  if (!key) return {};
  const md5 = createHash("md5").update(Buffer.from(key, "base64")).digest("base64");
  return { [prefix + "SSECustomerAlgorithm"]: "AES256", [prefix + "SSECustomerKey"]: key, [prefix + "SSECustomerKeyMD5"]: md5 };
}
const key = customer(env.HF_KEY), key2 = customer(env.HF_KEY2), source = customer(env.HF_KEY, "CopySource");

// Encryption parameters for new objects: SSE-S3 or SSE-KMS if requested, otherwise the SSE-C key.
const managed = (algorithm, master) => ({ ServerSideEncryption: algorithm, SSEKMSKeyId: master || undefined });
const encryption = env.HF_ENCRYPTION ? managed(env.HF_ENCRYPTION, env.HF_MASTER) : key;
const encryption2 = env.HF_ENCRYPTION2 ? managed(env.HF_ENCRYPTION2, env.HF_MASTER2) : key2;

async function read(Key, sse, more = {}) {
  const r = await s3.send(new GetObjectCommand({ Bucket, Key, ...sse, ...more }));
  return Buffer.from(await r.Body.transformToByteArray());
}

async function same(Key, name, sse) {
  assert.ok((await read(Key, sse)).equals(readFileSync(path(name))), `${Key} has the bytes of ${name}`);
}

const refused = (code, call) => assert.rejects(call, (e) => e.name === code || assert.fail(`${e.name}, not ${code}`));

const steps = {
  async bucket() {
    await s3.send(new CreateBucketCommand({ Bucket }));
    await s3.send(new HeadBucketCommand({ Bucket }));
    assert.ok((await s3.send(new ListBucketsCommand({}))).Buckets.some((b) => b.Name === Bucket), "the bucket is listed");
  },

  // put uploads buffers and a stream. The stream's checksum must be sent as a trailer.
  async put() {
    const about = { Bucket, Metadata: { colour: "green" }, ContentType: "text/x-test", ...encryption };
    await s3.send(new PutObjectCommand({ ...about, Key: "empty", Body: "", ChecksumAlgorithm: "SHA256" }));
    await s3.send(new PutObjectCommand({ ...about, Key: "tiny", Body: readFileSync(path("tiny")), ChecksumAlgorithm: "CRC32C" }));
    await s3.send(new PutObjectCommand({ ...about, Key: "mid", Body: createReadStream(path("mid")), ContentLength: 300_007 }));
  },

  async get() {
    for (const name of ["empty", "tiny", "mid"]) await same(name, name, key);
    await refused("NoSuchKey", read("none", {}));
    if (env.HF_KEY) {
      await refused("InvalidRequest", read("mid", {}));
      await refused("AccessDenied", read("mid", key2));
    }
  },

  async range() {
    const got = await read("mid", key, { Range: "bytes=65000-66199" });
    assert.ok(got.equals(readFileSync(path("mid")).subarray(65_000, 66_200)), "range");
  },

  async head() {
    const h = await s3.send(new HeadObjectCommand({ Bucket, Key: "mid", ChecksumMode: "ENABLED", ...key }));
    assert.deepEqual([h.ContentLength, h.ContentType, h.Metadata], [300_007, "text/x-test", { colour: "green" }]);
    assert.ok(h.ChecksumCRC32, "the checksum that it sends unasked");
    assert.equal(h.ServerSideEncryption, env.HF_ENCRYPTION);
    assert.ok((h.SSEKMSKeyId ?? "").endsWith(env.HF_MASTER ?? ""), `master key ${h.SSEKMSKeyId}`);
  },

  async copy() {
    await s3.send(new CopyObjectCommand({ Bucket, Key: "copy", CopySource: `${Bucket}/mid`, ...source, ...encryption2 }));
    await same("copy", "mid", key2);
  },

  // multipart uploads a stream with lib-storage, four parts at a time.
  async multipart() {
    const up = new Upload({ client: s3, partSize: 10 << 20, queueSize: 4, params: { Bucket, Key: "big", Body: createReadStream(path("big")), ...encryption } });
    await up.done();
    const h = await s3.send(new HeadObjectCommand({ Bucket, Key: "big", PartNumber: 1, ...key }));
    assert.equal(h.PartsCount, Math.ceil(statSync(path("big")).size / (10 << 20)));
    await same("big", "big", key);
  },

  async rotate() {
    for (const name of ["empty", "mid", "big"]) {
      await s3.send(new CopyObjectCommand({ Bucket, Key: name, CopySource: `${Bucket}/${name}`, ...source, ...key2 }));
      await same(name, name, key2);
      await refused("AccessDenied", read(name, key));
    }
  },

  async list() {
    for (const [query, wantDirs, wantKeys] of [[{ Delimiter: "/", MaxKeys: 30 }, 50, 50], [{}, 0, 5000]]) {
      let dirs = 0, keys = 0;
      for await (const page of paginateListObjectsV2({ client: s3 }, { Bucket: env.HF_LIST_BUCKET, ...query })) {
        dirs += page.CommonPrefixes?.length ?? 0;
        keys += page.Contents?.length ?? 0;
      }
      assert.deepEqual([dirs, keys], [wantDirs, wantKeys]);
    }
  },

  async presign() {
    const headers = (of) => Object.fromEntries(Object.entries({
      "": of.ServerSideEncryption, "-aws-kms-key-id": of.SSEKMSKeyId,
      "-customer-algorithm": of.SSECustomerAlgorithm, "-customer-key": of.SSECustomerKey, "-customer-key-md5": of.SSECustomerKeyMD5,
    }).filter(([, v]) => v).map(([k, v]) => [`x-amz-server-side-encryption${k}`, v]));
    const body = readFileSync(path("mid"));
    const put = await getSignedUrl(s3, new PutObjectCommand({ Bucket, Key: "signed", ...encryption }), { expiresIn: 60 });
    assert.ok(!put.toLowerCase().includes("customer-key="), "the key is in no URL");
    const stored = await fetch(put, { method: "PUT", body, headers: headers(encryption) });
    assert.equal(stored.status, 200, await stored.text());
    const got = await fetch(await getSignedUrl(s3, new GetObjectCommand({ Bucket, Key: "signed", ...key }), { expiresIn: 60 }), { headers: headers(key) });
    assert.equal(got.status, 200);
    assert.ok(Buffer.from(await got.arrayBuffer()).equals(body), "presigned GET");
  },
};

await steps[process.argv[2]]();
