import software.amazon.awssdk.core.sync.RequestBody;
import software.amazon.awssdk.services.s3.S3Client;

/**
 * Simulates an application in a Kubernetes pod. It has no access key, and the AWS SDK for Java
 * reads all its settings from the environment. It uploads an object to the bucket named by its
 * argument and reads it back.
 */
class SignIn {
    public static void main(String[] args) {
        var content = "by the SDK for Java";
        try (var s3 = S3Client.builder().forcePathStyle(true).build()) {
            s3.putObject(r -> r.bucket(args[0]).key("java"), RequestBody.fromString(content));
            var got = s3.getObjectAsBytes(r -> r.bucket(args[0]).key("java")).asUtf8String();
            if (!got.equals(content)) throw new IllegalStateException("the object has other content");
        }
    }
}
