replicas: 1
bootstrap:
  buckets:
    photos: {versioning: true}
  policies:
    photos-rw:
      Version: "2012-10-17"
      Statement:
        - {Effect: Allow, Action: ["s3:GetObject", "s3:PutObject"], Resource: "arn:aws:s3:::photos/*"}
  users:
    app:
      policies: [photos-rw]
      access_keys: [{access_key: app, secret_key_from: {name: app-key, key: secret}}]
