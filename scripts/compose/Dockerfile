# The final stage of /Dockerfile, built from a binary and an empty data directory next to this file.
FROM scratch
COPY holdfast /holdfast
COPY --chown=65532:65532 data /data
USER 65532:65532
VOLUME /data
EXPOSE 9000 9001 9002
ENTRYPOINT ["/holdfast"]
CMD ["server"]
