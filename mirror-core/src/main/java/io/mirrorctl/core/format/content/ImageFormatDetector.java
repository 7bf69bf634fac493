package io.mirrorctl.core.format.content;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.AlignedReader;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.HexFormat;
import java.util.Map;
import java.util.Optional;

/** Recognizes files that contain a disk in some format, rather than being its raw image. */
public final class ImageFormatDetector {
  /** The decompressors, by the bytes with which their files begin. */
  private static final Map<String, String> DECOMPRESSORS =
      Map.of(
          "1f8b08", "gzip",
          "fd377a585a00", "xz",
          "28b52ffd", "zstd",
          "04224d18", "lz4",
          "425a6839314159265359", "bzip2");

  private ImageFormatDetector() {}

  /** Describes the format of a virtual machine's disk, as in "a qcow2 disk image". */
  public static Optional<String> findDiskImage(BlockDevice file) throws IOException {
    return DiskContentSignature.find(new AlignedReader(file), _ -> true).stream()
        .filter(DiskContentSignature::isDiskImage)
        .map(DiskContentSignature::description)
        .findFirst();
  }

  /** Returns the program that has compressed a file with the given beginning. */
  public static Optional<String> findCompressor(ByteBuffer head) {
    byte[] bytes = new byte[Math.min(16, head.remaining())];
    head.get(head.position(), bytes);
    String digits = HexFormat.of().formatHex(bytes);
    return DECOMPRESSORS.entrySet().stream()
        .filter(entry -> digits.startsWith(entry.getKey()))
        .map(Map.Entry::getValue)
        .findFirst();
  }
}
