package io.mirrorctl.it;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.awaitility.Awaitility;

/**
 * A loop device that presents a file as a block device with a chosen logical sector size. Requires
 * root.
 */
public final class SectorLoopDevice implements AutoCloseable {
  private final Path device;

  private SectorLoopDevice(Path device) {
    this.device = device;
  }

  /** Attaches a file with 512-byte sectors. */
  public static SectorLoopDevice attach(Path file) {
    return attach(file, 512);
  }

  /**
   * Attaches a file.
   *
   * @param sectorBytes the logical sector size: 512, 1024, 2048 or 4096
   */
  public static SectorLoopDevice attach(Path file, int sectorBytes) {
    HostPrerequisites.requireRoot();
    var losetup = Tool.of("losetup", "--find", "--show", "--sector-size", sectorBytes, file);
    // Another process may take the free device between the query and the attachment.
    for (int attempt = 0; attempt < 5; attempt++) {
      var output = losetup.runUnchecked();
      if (output.status() == 0) {
        return new SectorLoopDevice(Path.of(output.out().strip()));
      }
      if (!output.err().contains("busy")) {
        throw new AssertionError("cannot attach %s: %s".formatted(file, output));
      }
    }
    return new SectorLoopDevice(Path.of(losetup.run().out().strip()));
  }

  /** Returns the path of the block device, {@code /dev/loopN}. */
  public Path path() {
    return device;
  }

  /** Returns whether a file is attached to the device. */
  public boolean attached() {
    return !file().isEmpty();
  }

  private String file() {
    try {
      return Files.readString(
          Path.of("/sys/block", device.getFileName().toString(), "loop/backing_file"));
    } catch (IOException e) {
      return "";
    }
  }

  /** Detaches the file and waits until the kernel has released it. */
  @Override
  public void close() {
    String file = file();
    Tool.of("losetup", "--detach", device).run();
    // Another process may reuse the device immediately.
    Awaitility.await("no process holds " + device)
        .atMost(TestTimeout.AFTER)
        .until(() -> !attached() || !file().equals(file));
  }
}
