# Rules in every form that the provider can send. c_terraform.py applies, changes and destroys them.

terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

provider "aws" {
  region                      = "us-east-1"
  s3_use_path_style           = true
  skip_credentials_validation = true
  skip_metadata_api_check     = true
  skip_requesting_account_id  = true
}

variable "bucket" {}
variable "target" {}
variable "store" {}
variable "role" {}

variable "rules" {
  type = bool
}

variable "status" {
  default = "Enabled"
}

variable "events" {
  type    = set(string)
  default = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]
}

locals {
  replicas = "arn:aws:s3::${var.store}:${aws_s3_bucket.all["-replicas"].id}"
}

resource "aws_s3_bucket" "all" {
  for_each      = toset(["", "-replicas", "-older"])
  bucket        = "${var.bucket}${each.key}"
  force_destroy = true
}

resource "aws_s3_bucket_versioning" "all" {
  for_each = aws_s3_bucket.all
  bucket   = each.value.id
  versioning_configuration {
    status = "Enabled"
  }
}

resource "aws_s3_bucket_notification" "rules" {
  count  = var.rules ? 1 : 0
  bucket = aws_s3_bucket.all[""].id

  queue {
    id            = "pictures"
    queue_arn     = "arn:aws:sqs:us-east-1:111122223333:${var.target}"
    events        = var.events
    filter_prefix = "in/"
    filter_suffix = ".jpg"
  }
  topic {
    topic_arn = "arn:aws:sns:us-east-1:111122223333:${var.target}"
    events    = ["s3:ObjectTagging:Put", "s3:ObjectTagging:Delete"]
  }
  lambda_function {
    lambda_function_arn = "arn:aws:lambda:us-east-1:111122223333:function:${var.target}"
    events              = ["s3:ObjectAcl:Put"]
    filter_prefix       = "a b+c/"
  }
}

resource "aws_s3_bucket_replication_configuration" "rules" {
  count      = var.rules ? 1 : 0
  depends_on = [aws_s3_bucket_versioning.all]
  bucket     = aws_s3_bucket.all[""].id
  role       = var.role

  rule {
    id       = "all"
    priority = 9
    status   = var.status
    filter {}
    delete_marker_replication {
      status = "Enabled"
    }
    existing_object_replication {
      status = "Enabled"
    }
    source_selection_criteria {
      replica_modifications {
        status = "Enabled"
      }
    }
    destination {
      bucket = local.replicas
      replication_time {
        status = "Enabled"
        time {
          minutes = 15
        }
      }
      metrics {
        status = "Enabled"
        event_threshold {
          minutes = 15
        }
      }
    }
  }
  rule {
    priority = 1
    status   = "Disabled"
    filter {
      prefix = "x/"
    }
    delete_marker_replication {
      status = "Disabled"
    }
    destination {
      bucket = local.replicas
    }
  }
  rule { # no priority, so it defaults to 0
    status = "Disabled"
    filter {
      tag {
        key   = "k"
        value = "v w"
      }
    }
    delete_marker_replication {
      status = "Disabled"
    }
    destination {
      bucket = local.replicas
    }
  }
  rule {
    priority = 2
    status   = "Disabled"
    filter {
      and {
        prefix = "x/"
        tags   = { a = "1" }
      }
    }
    delete_marker_replication {
      status = "Disabled"
    }
    destination {
      bucket = local.replicas
    }
  }
  rule {
    priority = 3
    status   = "Disabled"
    filter {
      and {
        tags = { b = "2", a = "1", empty = "" }
      }
    }
    delete_marker_replication {
      status = "Disabled"
    }
    destination {
      bucket = local.replicas
    }
  }
}

# The older form, without filters.
resource "aws_s3_bucket_replication_configuration" "older" {
  count      = var.rules ? 1 : 0
  depends_on = [aws_s3_bucket_versioning.all]
  bucket     = aws_s3_bucket.all["-older"].id
  role       = var.role

  rule {
    id     = "one"
    prefix = "a/"
    status = var.status
    destination {
      bucket        = local.replicas
      storage_class = "STANDARD_IA"
    }
  }
  rule {
    prefix = "b/"
    status = "Disabled"
    destination {
      bucket = local.replicas
    }
  }
}
