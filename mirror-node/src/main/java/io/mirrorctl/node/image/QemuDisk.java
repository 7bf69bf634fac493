package io.mirrorctl.node.image;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;

/**
 * The disk in a container, which qemu-nbd decodes. That program exits with its only connection,
 * even if this process is killed.
 */
record QemuDisk(BlockDevice connection, String name) implements SourceDevice {
  private static final Duration TIMEOUT = Duration.ofMinutes(5);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(20);
  private static final NbdClientConfig CLIENT =
      NbdClientConfig.DEFAULT
          .withReadOnly(true)
          .withTimeouts(TIMEOUT, TIMEOUT)
          .withRetryLimit(Duration.ZERO);

  @Override
  public long sizeBytes() {
    return connection.sizeBytes();
  }

  @Override
  public BlockSizes blockSizes() {
    return connection.blockSizes();
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    try {
      connection.read(offset, into);
    } catch (DeviceException e) {
      throw unreadable(offset, e);
    }
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    try {
      return connection.extents(offset, length);
    } catch (DeviceException e) {
      throw unreadable(offset, e);
    }
  }

  private ArrayException unreadable(long offset, DeviceException cause) {
    return ArrayException.failed(
        "qemu-nbd cannot read the disk in %s at byte %d; unless that program was killed, the image is damaged, so download or copy it again"
            .formatted(name, offset),
        cause);
  }

  /** Returns the disk, which is closed together with the files. */
  static BlockDevice open(RawFile image, SourceFiles files) throws IOException {
    String options = new ContainerChain(files).describe(image);
    // Only this user can enter the directory.
    Path directory = Files.createTempDirectory("mirrorctl-import").toAbsolutePath();
    Path socket = directory.resolve("nbd");
    try {
      DecoderProcess qemu =
          files.own(
              DecoderProcess.start(
                  List.of("qemu-nbd", "--read-only", "--socket=" + socket, options),
                  "qemu-utils",
                  image,
                  files));
      long deadline = Env.system().millis() + TIMEOUT.toMillis();
      var uri = new NbdUri(false, new Endpoint.Unix(socket), "", Optional.empty());
      while (true) {
        try {
          return new QemuDisk(
              files.own(NbdDevice.connect(uri, CLIENT, Env.system())), image.name());
        } catch (IOException e) {
          if (qemu.exitsWithin(POLL_INTERVAL) || Env.system().millis() > deadline) {
            String reason = qemu.messages().replaceAll("^.*'json:[^']*': | '/proc/[^']*'", "");
            throw ArrayException.failed(
                "QEMU cannot open %s: %s; if the file is truncated or damaged, download or copy it again, and otherwise convert it to a single, plain image with the program that created it"
                    .formatted(image.name(), reason.isEmpty() ? e.getMessage() : reason),
                e);
          }
        }
      }
    } finally {
      Files.deleteIfExists(socket);
      Files.delete(directory);
    }
  }
}
