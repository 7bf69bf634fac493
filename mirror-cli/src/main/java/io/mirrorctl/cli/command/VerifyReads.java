package io.mirrorctl.cli.command;

import io.mirrorctl.core.array.Checksums;

/** The values of {@code --verify-reads}, as users write them. */
enum VerifyReads {
  all(Checksums.Verify.ALL),
  cached(Checksums.Verify.CACHED);

  static final String HELP =
      "Which reads are compared with their checksums: all, or cached (the default). cached means"
          + " whole blocks of 4K, and on arrays above about 65 GB not all scattered ones. all can"
          + " halve the rate of those. Reads of clustered arrays are never verified.";

  final Checksums.Verify reads;

  VerifyReads(Checksums.Verify reads) {
    this.reads = reads;
  }
}
