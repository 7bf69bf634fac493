package io.mirrorctl.core.block;

import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/**
 * A file that qemu-storage-daemon serves through FUSE from an image, with errors injected by QEMU's
 * blkdebug driver. Requires root and qemu-storage-daemon.
 */
final class QemuFuseExport implements Closeable {
  private final Path path;
  private final Process server;

  private QemuFuseExport(Path path, Process server) {
    this.path = path;
    this.server = server;
  }

  /**
   * An error to inject.
   *
   * @param operation the blkdebug name of the operation: read, write, write-zeroes, discard or
   *     flush
   * @param sector the 512-byte sector; a negative value matches any sector
   * @param errno the Linux error number
   * @param once whether only the first matching request fails
   */
  record Fault(String operation, long sector, int errno, boolean once) {
    Fault(String operation, long sector, int errno) {
      this(operation, sector, errno, false);
    }
  }

  /** Serves the raw image at {@code mountPoint}, a file that this method creates. */
  static QemuFuseExport of(Path image, Path mountPoint, Fault... faults) throws IOException {
    HostPrerequisites.requirePrograms("qemu-storage-daemon", "fusermount3");
    StringBuilder debug = new StringBuilder("driver=blkdebug,node-name=debug,image=file");
    for (int i = 0; i < faults.length; i++) {
      Fault fault = faults[i];
      String rule = ",inject-error.%d.".formatted(i);
      debug.append(rule).append("event=none");
      debug.append(rule).append("iotype=").append(fault.operation());
      debug.append(rule).append("errno=").append(fault.errno());
      debug.append(rule).append("once=").append(fault.once() ? "on" : "off");
      debug.append(rule).append("sector=").append(Math.max(-1, fault.sector()));
    }
    Files.createFile(mountPoint);
    List<String> command = new ArrayList<>(List.of("qemu-storage-daemon"));
    command.add("--blockdev");
    command.add("driver=file,node-name=file,discard=unmap,filename=" + image);
    command.add("--blockdev");
    command.add(debug.toString());
    command.add("--export");
    command.add("fuse,id=export,node-name=debug,writable=on,mountpoint=" + mountPoint);
    Process server = new ProcessBuilder(command).inheritIO().start();
    await()
        .atMost(TestTimeout.AFTER)
        .until(() -> Files.size(mountPoint) == Files.size(image) || !server.isAlive());
    if (!server.isAlive()) {
      throw new IOException("qemu-storage-daemon ended with code " + server.exitValue());
    }
    return new QemuFuseExport(mountPoint, server);
  }

  /** Returns the exported file. */
  Path path() {
    return path;
  }

  /** Kills the server to simulate a crash. Requests to the file then fail with ENOTCONN. */
  void kill() {
    server.destroyForcibly().onExit().join();
  }

  @Override
  public void close() throws IOException {
    if (server.isAlive()) {
      server.destroy();
    }
    try {
      server.waitFor();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("waiting for the end of qemu-storage-daemon");
    }
    // A killed server leaves its mount behind.
    HostCommands.tryToRun("fusermount3", "-u", "-q", path.toString());
  }
}
