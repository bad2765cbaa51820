import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.concurrent.Executors;

import software.amazon.awssdk.core.async.AsyncRequestBody;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.s3.S3AsyncClient;
import software.amazon.awssdk.transfer.s3.S3TransferManager;

/** Implements the steps with the SDK's transfer manager, which transfers parts concurrently. */
class Transfers extends Main {
    final S3TransferManager manager = S3TransferManager.builder().s3Client(S3AsyncClient.builder().endpointOverride(url).region(Region.US_EAST_1)
        .credentialsProvider(credentials).forcePathStyle(true).multipartEnabled(true)
        .multipartConfiguration(c -> c.minimumPartSizeInBytes(10L << 20).thresholdInBytes(16L << 20)).build()).build();

    Transfers() throws Exception {}

    void upload(String name) {
        manager.uploadFile(u -> u.source(payload(name)).putObjectRequest(r -> r.bucket(bucket).key(name).metadata(Map.of("colour", "green"))
            .contentType("text/x-test").serverSideEncryption(encryption.algorithm()).ssekmsKeyId(encryption.master())
            .sseCustomerAlgorithm(key.algorithm()).sseCustomerKey(key.key()).sseCustomerKeyMD5(key.md5())))
            .completionFuture().join();
    }

    /** Downloads an object to a file, part by part. */
    void download(String name, String want) throws Exception {
        var into = Files.createTempDirectory(Path.of(env("HF_SCRATCH")), "java").resolve("got");
        manager.downloadFile(d -> d.destination(into).getObjectRequest(r -> r.bucket(bucket).key(name)
            .sseCustomerAlgorithm(key.algorithm()).sseCustomerKey(key.key()).sseCustomerKeyMD5(key.md5()))).completionFuture().join();
        check(Files.mismatch(into, payload(want)) == -1, name + " has the bytes of " + want);
        Files.delete(into);
    }

    @Override void put() {
        for (var name : new String[] {"empty", "tiny", "mid"}) upload(name);
    }

    @Override void get() throws Exception {
        for (var name : new String[] {"empty", "tiny", "mid"}) download(name, name);
    }

    /** Uploads a file and a stream of unknown length. */
    @Override void multipart() throws Exception {
        upload("big");
        download("big", "big");
        var h = s3.headObject(r -> r.bucket(bucket).key("big").partNumber(1)
            .sseCustomerAlgorithm(key.algorithm()).sseCustomerKey(key.key()).sseCustomerKeyMD5(key.md5()));
        check(h.partsCount() == (Files.size(payload("big")) + (10 << 20) - 1) / (10 << 20), "parts: " + h.partsCount());
        var thread = Executors.newSingleThreadExecutor(); // reads the stream
        try (var in = Files.newInputStream(payload("big"))) {
            manager.upload(u -> u.requestBody(AsyncRequestBody.fromInputStream(in, null, thread))
                .putObjectRequest(r -> r.bucket(bucket).key("stream").serverSideEncryption(encryption.algorithm()).ssekmsKeyId(encryption.master())
                    .sseCustomerAlgorithm(key.algorithm()).sseCustomerKey(key.key()).sseCustomerKeyMD5(key.md5()))).completionFuture().join();
        }
        download("stream", "big");
    }

    /** Downloads one directory of the listing bucket, which requires the manager to list it. */
    @Override void list() throws Exception {
        var into = Files.createTempDirectory(Path.of(env("HF_SCRATCH")), "java");
        var done = manager.downloadDirectory(d -> d.bucket(env("HF_LIST_BUCKET")).destination(into).listObjectsV2RequestTransformer(l -> l.prefix("dir-07/"))
            .downloadFileRequestTransformer(f -> f.getObjectRequest(f.build().getObjectRequest().toBuilder()
                .sseCustomerAlgorithm(key.algorithm()).sseCustomerKey(key.key()).sseCustomerKeyMD5(key.md5()).build()))).completionFuture().join();
        check(done.failedTransfers().isEmpty(), "failed: " + done.failedTransfers());
        try (var files = Files.walk(into)) {
            check(files.filter(Files::isRegularFile).count() == 99, "99 files");
        }
    }
}
