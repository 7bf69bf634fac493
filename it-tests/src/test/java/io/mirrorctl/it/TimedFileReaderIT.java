package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.LocalFile;
import io.mirrorctl.core.block.LoopDevice;
import io.mirrorctl.core.block.TimedFileReader;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MountedImage;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Future;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that a disk that hangs holds up neither a direct reader nor the exit of its process. */
@Tag("slow")
class TimedFileReaderIT {
  private static final int BLOCK = 4096;
  private static final Duration TIMEOUT = Duration.ofMillis(200);

  @TempDir Path directory;

  /** Prints whether it could read a block of a file in time. */
  static final class Reader {
    private Reader() {}

    static void main(String[] arguments) throws IOException {
      var file =
          new LocalFile(
              Path.of(arguments[0]), Long.parseLong(arguments[1]), Long.parseLong(arguments[2]));
      try (TimedFileReader reader = TimedFileReader.open(file)) {
        IO.println(reader.tryRead(0, ByteBuffer.allocate(BLOCK), TIMEOUT));
      }
    }
  }

  private Path createImage() throws IOException {
    byte[] data = new byte[2 * BLOCK];
    Arrays.fill(data, 0, BLOCK, (byte) 1);
    Arrays.fill(data, BLOCK, 2 * BLOCK, (byte) 2);
    try (MountedImage xfs = MountedImage.create(directory, "xfs", 512)) {
      Files.write(xfs.directory().resolve("member"), data);
    }
    return directory.resolve("image");
  }

  private static void awaitRead(TimedFileReader reader, int block, int expected) {
    ByteBuffer data = ByteBuffer.allocate(BLOCK);
    await()
        .atMost(TestTimeout.AFTER)
        .pollInSameThread()
        .until(() -> reader.tryRead((long) block * BLOCK, data, TIMEOUT));
    assertThat(data.array()).containsOnly(expected);
  }

  private static boolean readInProcess(List<?> command) {
    return Boolean.parseBoolean(Tool.of(command).run().out().strip());
  }

  @Test
  void aHungReadIsGivenUp() throws IOException {
    HostPrerequisites.require(TimedFileReader.isSupported(), "io_uring");
    Path mount = directory.resolve("mount");
    try (var disk = FuseFaultyFile.inFrontOf(createImage(), directory.resolve("disk"));
        LoopDevice loop = LoopDevice.over(disk.path(), 512)) {
      Tool.of("mount", "-o", "ro,norecovery", loop.path(), mount).run();
      try (FileDevice server =
              FileDevice.open(mount.resolve("member"), new DeviceAccess.ReadOnly());
          TimedFileReader reader = TimedFileReader.open(LocalFile.of(server).orElseThrow())) {
        LocalFile file = LocalFile.of(server).orElseThrow();
        var command = new ArrayList<Object>(Jvm.running(Reader.class));
        command.addAll(Arrays.asList(file.path(), file.fileSystem(), file.inode()));
        server.read(0, ByteBuffer.allocate(BLOCK));
        awaitRead(reader, 0, 1);
        ByteBuffer abandoned = ByteBuffer.allocate(BLOCK);
        await().atMost(TestTimeout.AFTER).until(() -> readInProcess(command));

        disk.hang();
        // Nothing else could end a process that waits for the disk.
        Future<?> rescue = Env.system().after(TestTimeout.AFTER.dividedBy(2), disk::resume);
        try {
          assertThat(reader.tryRead(0, abandoned, TIMEOUT)).isFalse();
          assertThat(readInProcess(command)).isFalse();
          assertThat(rescue).isNotDone();
        } finally {
          rescue.cancel(false);
          disk.resume();
        }

        awaitRead(reader, 1, 2);
        assertThat(abandoned.array()).containsOnly(0);
      } finally {
        Mounts.detach(mount);
      }
    }
  }
}
