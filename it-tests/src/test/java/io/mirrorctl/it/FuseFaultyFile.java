package io.mirrorctl.it;

import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/**
 * A file that exposes the content of an image and fails selected requests. It is a FUSE export of
 * qemu-storage-daemon on top of blkdebug. It supports direct I/O and has a fixed size.
 */
public final class FuseFaultyFile implements AutoCloseable {
  private final Path mountPoint;
  private final Background daemon;

  private FuseFaultyFile(Path mountPoint, Background daemon) {
    this.mountPoint = mountPoint;
    this.daemon = daemon;
  }

  /**
   * Exposes an image as a file that injects the given faults.
   *
   * @param mountPoint the file to read and write, which this method creates
   */
  public static FuseFaultyFile inFrontOf(Path image, Path mountPoint, DiskFault... faults) {
    HostPrerequisites.requirePrograms("qemu-storage-daemon", "fusermount3");
    try {
      Files.createFile(mountPoint);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    var rules = new StringBuilder();
    for (int i = 0; i < faults.length; i++) {
      rules.append(faults[i].toOptions(i));
    }
    var command = new ArrayList<String>();
    command.add("qemu-storage-daemon");
    command.addAll(List.of("--blockdev", "driver=file,node-name=image,filename=" + image));
    command.addAll(List.of("--blockdev", "driver=blkdebug,node-name=faulty,image=image" + rules));
    command.addAll(
        List.of(
            "--export",
            "type=fuse,id=e,node-name=faulty,writable=on,growable=off,mountpoint=" + mountPoint));
    var daemon =
        Background.start(command, mountPoint.resolveSibling(mountPoint.getFileName() + ".log"));
    try {
      daemon.await("mount on " + mountPoint, () -> Mounts.isMountPoint(mountPoint));
    } catch (AssertionError e) {
      Mounts.detach(mountPoint);
      throw e;
    }
    return new FuseFaultyFile(mountPoint, daemon);
  }

  /** Returns the path of the file that injects the faults. */
  public Path path() {
    return mountPoint;
  }

  /** Makes every subsequent request fail, as if the disk had been unplugged. */
  public void unplug() {
    daemon.kill();
  }

  /** Makes every subsequent request wait until {@link #resume}. */
  public void hang() {
    daemon.pause();
  }

  public void resume() {
    daemon.resume();
  }

  /** Stops the daemon and removes the mount. The image is kept. */
  @Override
  public void close() {
    daemon.close();
    Mounts.detach(mountPoint);
  }
}
