import java.io.ByteArrayInputStream;
import java.io.FileInputStream;
import java.io.OutputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.MessageDigest;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Comparator;
import java.util.Map;
import java.util.Objects;

import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.auth.credentials.StaticCredentialsProvider;
import software.amazon.awssdk.awscore.presigner.PresignedRequest;
import software.amazon.awssdk.core.sync.RequestBody;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.s3.S3Client;
import software.amazon.awssdk.services.s3.S3Configuration;
import software.amazon.awssdk.services.s3.model.ChecksumAlgorithm;
import software.amazon.awssdk.services.s3.model.ChecksumMode;
import software.amazon.awssdk.services.s3.model.CompletedPart;
import software.amazon.awssdk.services.s3.model.S3Exception;
import software.amazon.awssdk.services.s3.presigner.S3Presigner;

/**
 * The AWS SDK for Java client for the compatibility matrix in scripts/clients. The argument names
 * the step, and all other settings come from environment variables (see c_go.py). If HF_TRANSFER is
 * set, it runs the steps in Transfers.
 */
class Main {
    /** An SSE-C key in the form that the SDK expects. All fields are null without SSE-C. */
    record Customer(String algorithm, String key, String md5) {
        static Customer of(String key) throws Exception {
            if (key.isEmpty()) return new Customer(null, null, null);
            var sum = MessageDigest.getInstance("MD5").digest(Base64.getDecoder().decode(key));
            return new Customer("AES256", key, Base64.getEncoder().encodeToString(sum));
        }
    }

    /** SSE-S3 or SSE-KMS settings in the form that the SDK expects. Unused fields are null. */
    record Managed(String algorithm, String master) {
        static Managed of(String number) {
            return new Managed(System.getenv("HF_ENCRYPTION" + number), env("HF_MASTER" + number).isEmpty() ? null : env("HF_MASTER" + number));
        }
    }

    final URI url = URI.create(env("HF_URL"));
    final StaticCredentialsProvider credentials = StaticCredentialsProvider.create(AwsBasicCredentials.create(env("HF_ACCESS"), env("HF_SECRET")));
    final S3Client s3 = S3Client.builder().endpointOverride(url).region(Region.US_EAST_1).credentialsProvider(credentials).forcePathStyle(true).build();
    final String bucket = env("HF_BUCKET");
    final Customer key = Customer.of(env("HF_KEY")), key2 = Customer.of(env("HF_KEY2"));
    final Managed encryption = Managed.of(""), encryption2 = Managed.of("2"); // for uploads and for copies

    Main() throws Exception {}

    public static void main(String[] args) throws Exception {
        trust(env("HF_CA"));
        if (env("HF_TRANSFER").isEmpty()) new Main().run(args[0]);
        else new Transfers().run(args[0]);
        System.exit(0); // exit even if client threads are still running
    }

    static String env(String name) {
        return System.getenv().getOrDefault(name, "");
    }

    /** Makes every client in this process trust only the server's CA. */
    static void trust(String file) throws Exception {
        var store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        try (var in = new FileInputStream(file)) {
            store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(in));
        }
        var path = Files.createTempFile(Path.of(env("HF_SCRATCH")), "trust", ".p12");
        try (OutputStream out = Files.newOutputStream(path)) {
            store.store(out, "unused".toCharArray());
        }
        System.setProperty("javax.net.ssl.trustStore", path.toString());
        System.setProperty("javax.net.ssl.trustStorePassword", "unused");
    }

    static Path payload(String name) {
        return Path.of(env("HF_FILES"), name);
    }

    static void check(boolean ok, String what) {
        if (!ok) throw new AssertionError(what);
    }

    void run(String step) throws Exception {
        switch (step) {
            case "bucket" -> makeBucket();
            case "put" -> put();
            case "get" -> get();
            case "range" -> range();
            case "head" -> head();
            case "copy" -> copy();
            case "multipart" -> multipart();
            case "rotate" -> rotate();
            case "list" -> list();
            case "presign" -> presign();
            default -> throw new IllegalArgumentException(step);
        }
    }

    byte[] read(String name, Customer k, String range) {
        return s3.getObjectAsBytes(r -> r.bucket(bucket).key(name).range(range)
            .sseCustomerAlgorithm(k.algorithm).sseCustomerKey(k.key).sseCustomerKeyMD5(k.md5)).asByteArray();
    }

    void same(String name, String want, Customer k) throws Exception {
        check(Arrays.equals(read(name, k, null), Files.readAllBytes(payload(want))), name + " has the bytes of " + want);
    }

    void refused(String code, String name, Customer k) {
        try {
            read(name, k, null);
        } catch (S3Exception e) {
            check(e.awsErrorDetails().errorCode().equals(code), name + ": " + e.getMessage() + ", not " + code);
            return;
        }
        throw new AssertionError(name + " was read, and " + code + " expected");
    }

    void makeBucket() {
        s3.createBucket(r -> r.bucket(bucket));
        s3.headBucket(r -> r.bucket(bucket));
        check(s3.listBuckets().buckets().stream().anyMatch(b -> b.name().equals(bucket)), "the bucket is listed");
    }

    /** Uploads files and a non-repeatable stream, with the default and other checksums. */
    void put() throws Exception {
        for (var name : new String[] {"empty", "tiny", "mid"}) {
            var algorithm = switch (name) {
                case "empty" -> ChecksumAlgorithm.SHA256;
                case "tiny" -> ChecksumAlgorithm.CRC32_C;
                default -> null;
            };
            var bytes = Files.readAllBytes(payload(name));
            var body = name.equals("mid") ? RequestBody.fromInputStream(new ByteArrayInputStream(bytes), bytes.length) : RequestBody.fromFile(payload(name));
            s3.putObject(r -> r.bucket(bucket).key(name).metadata(Map.of("colour", "green")).contentType("text/x-test").checksumAlgorithm(algorithm)
                .serverSideEncryption(encryption.algorithm).ssekmsKeyId(encryption.master)
                .sseCustomerAlgorithm(key.algorithm).sseCustomerKey(key.key).sseCustomerKeyMD5(key.md5), body);
        }
    }

    void get() throws Exception {
        for (var name : new String[] {"empty", "tiny", "mid"}) same(name, name, key);
        refused("NoSuchKey", "none", Customer.of(""));
        if (key.key != null) {
            refused("InvalidRequest", "mid", Customer.of(""));
            refused("AccessDenied", "mid", key2);
        }
    }

    void range() throws Exception {
        var want = Arrays.copyOfRange(Files.readAllBytes(payload("mid")), 65_000, 66_200);
        check(Arrays.equals(read("mid", key, "bytes=65000-66199"), want), "range");
    }

    void head() {
        var h = s3.headObject(r -> r.bucket(bucket).key("mid").checksumMode(ChecksumMode.ENABLED)
            .sseCustomerAlgorithm(key.algorithm).sseCustomerKey(key.key).sseCustomerKeyMD5(key.md5));
        check(h.contentLength() == 300_007 && h.metadata().equals(Map.of("colour", "green")) && h.contentType().equals("text/x-test"), "head: " + h);
        check(h.checksumCRC32() != null, "the checksum that it sends unasked: " + h);
        check(Objects.equals(h.serverSideEncryptionAsString(), encryption.algorithm), "encryption: " + h);
        check(encryption.master == null || h.ssekmsKeyId().endsWith(encryption.master), "master key: " + h);
    }

    void copyTo(String from, Customer k, String to, Customer k2, Managed m) {
        s3.copyObject(r -> r.sourceBucket(bucket).sourceKey(from).destinationBucket(bucket).destinationKey(to)
            .serverSideEncryption(m.algorithm).ssekmsKeyId(m.master)
            .copySourceSSECustomerAlgorithm(k.algorithm).copySourceSSECustomerKey(k.key).copySourceSSECustomerKeyMD5(k.md5)
            .sseCustomerAlgorithm(k2.algorithm).sseCustomerKey(k2.key).sseCustomerKeyMD5(k2.md5));
    }

    void copy() throws Exception {
        copyTo("mid", key, "copy", key2, encryption2);
        same("copy", "mid", key2);
    }

    void multipart() throws Exception {
        var big = Files.readAllBytes(payload("big"));
        var size = big.length / 5;
        var id = s3.createMultipartUpload(r -> r.bucket(bucket).key("big")
            .serverSideEncryption(encryption.algorithm).ssekmsKeyId(encryption.master)
            .sseCustomerAlgorithm(key.algorithm).sseCustomerKey(key.key).sseCustomerKeyMD5(key.md5)).uploadId();
        var parts = new ArrayList<CompletedPart>();
        for (int n : new int[] {3, 1, 5, 2, 4}) {
            var part = s3.uploadPart(r -> r.bucket(bucket).key("big").uploadId(id).partNumber(n)
                .sseCustomerAlgorithm(key.algorithm).sseCustomerKey(key.key).sseCustomerKeyMD5(key.md5),
                RequestBody.fromBytes(Arrays.copyOfRange(big, (n - 1) * size, n * size)));
            parts.add(CompletedPart.builder().partNumber(n).eTag(part.eTag()).checksumCRC32(part.checksumCRC32()).build());
        }
        parts.sort(Comparator.comparing(CompletedPart::partNumber));
        s3.completeMultipartUpload(r -> r.bucket(bucket).key("big").uploadId(id).multipartUpload(m -> m.parts(parts))
            .sseCustomerAlgorithm(key.algorithm).sseCustomerKey(key.key).sseCustomerKeyMD5(key.md5));
        same("big", "big", key);
    }

    void rotate() throws Exception {
        for (var name : new String[] {"empty", "mid"}) {
            copyTo(name, key, name, key2, encryption2);
            same(name, name, key2);
            refused("AccessDenied", name, key);
        }
    }

    void list() throws Exception {
        var pages = s3.listObjectsV2Paginator(r -> r.bucket(env("HF_LIST_BUCKET")).delimiter("/").maxKeys(30));
        check(pages.commonPrefixes().stream().count() == 50 && pages.contents().stream().count() == 50, "prefixes and keys");
        check(s3.listObjectsV2Paginator(r -> r.bucket(env("HF_LIST_BUCKET"))).contents().stream().count() == 5000, "all keys");
    }

    void presign() throws Exception {
        var body = Files.readAllBytes(payload("mid"));
        try (var signer = S3Presigner.builder().endpointOverride(url).region(Region.US_EAST_1).credentialsProvider(credentials)
                .serviceConfiguration(S3Configuration.builder().pathStyleAccessEnabled(true).build()).build()) {
            var put = signer.presignPutObject(r -> r.signatureDuration(Duration.ofMinutes(1)).putObjectRequest(p -> p.bucket(bucket).key("signed")
                .serverSideEncryption(encryption.algorithm).ssekmsKeyId(encryption.master)
                .sseCustomerAlgorithm(key.algorithm).sseCustomerKey(key.key).sseCustomerKeyMD5(key.md5)));
            send(put, HttpRequest.BodyPublishers.ofByteArray(body));
            var get = signer.presignGetObject(r -> r.signatureDuration(Duration.ofMinutes(1)).getObjectRequest(g -> g.bucket(bucket).key("signed")
                .sseCustomerAlgorithm(key.algorithm).sseCustomerKey(key.key).sseCustomerKeyMD5(key.md5)));
            check(Arrays.equals(send(get, HttpRequest.BodyPublishers.noBody()), body), "presigned GET");
        }
    }

    /** Sends a presigned request with the headers that its signature covers. */
    byte[] send(PresignedRequest signed, HttpRequest.BodyPublisher body) throws Exception {
        check(key.key == null || !signed.url().toString().toLowerCase().contains("customer-key="), "the key is in no URL");
        var request = HttpRequest.newBuilder(signed.url().toURI()).method(signed.httpRequest().method().name(), body);
        signed.signedHeaders().forEach((name, values) -> {
            if (!name.equalsIgnoreCase("host")) values.forEach(v -> request.header(name, v));
        });
        var answer = HttpClient.newHttpClient().send(request.build(), HttpResponse.BodyHandlers.ofByteArray());
        check(answer.statusCode() == 200, "presigned: " + answer.statusCode() + " " + new String(answer.body()));
        return answer.body();
    }
}
