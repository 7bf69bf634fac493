package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.pool.MountedImage;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Writes to parts of reflinked blocks, which XFS passes through the page cache. */
@Tag("slow")
class SharedBlockWritesTest {
  private static final int PAGE = 4096;
  private static final int PAGES = 512;

  @TempDir Path root;

  private final AlignedBuffers buffers = new AlignedBuffers(0);

  /** The requests that can receive the kernel's only report of a lost write. */
  enum DurableRequest {
    FLUSH,
    ASYNC_FLUSH,
    WRITE,
    ASYNC_WRITE
  }

  /** Blocks of 1 KiB are smaller than a page, as ordinary blocks are on some arm64 systems. */
  @Test
  void partialAndWholeBlocksOfOnePageCanBeWrittenConcurrently() throws Exception {
    try (var disk = MountedImage.create(root, "xfs", 512, 1024);
        var device = openShared(disk)) {
      Batch batch = AioEngine.blockingThreadBatch();
      for (long page = 0; page < PAGES; page++) {
        long offset = page * PAGE;
        var whole = new CompletableFuture<Transfer.Outcome>();
        var partial = new CompletableFuture<Transfer.Outcome>();
        assertThat(
                device.start(batch, offset, data(1024, 1), Transfer.write(false, whole::complete)))
            .isTrue();
        boolean started =
            page % 2 == 0
                && device.start(
                    batch, offset + 1024, data(512, 2), Transfer.write(false, partial::complete));
        batch.submit();
        if (started) {
          awaitDone(partial);
        } else {
          device.write(offset + 1024, data(512, 2), WriteOption.NONE);
        }
        awaitDone(whole);
      }
      device.flush();

      ByteBuffer expected = data(PAGE, 7).put(data(1024, 1)).put(data(512, 2)).rewind();
      for (long page = 0; page < PAGES; page++) {
        ByteBuffer found = ByteBuffer.allocate(PAGE);
        device.read(page * PAGE, found);
        assertThat(found.flip()).isEqualTo(expected);
      }
    }
  }

  @ParameterizedTest
  @EnumSource
  void nothingIsReportedAsDurableAfterACachedWriteWasLost(DurableRequest first) throws Exception {
    try (var storage = MountedDirectory.tmpfs(root, "80m");
        var disk = MountedImage.create(root, "xfs", 512)) {
      // Only the data write may fail, so allocate the start of the log in the middle of the disk.
      HostCommands.run("fallocate", "-o", "150M", "-l", "4M", root.resolve("image").toString());
      try (var device = openShared(disk)) {
        storage.fill();
        try {
          device.write(512, data(512, 1), WriteOption.NONE);
          assertThatThrownBy(() -> execute(device, first)).isInstanceOf(DeviceException.class);
        } finally {
          storage.free();
        }

        for (DurableRequest later : DurableRequest.values()) {
          assertThatThrownBy(() -> execute(device, later), "%s", later)
              .isInstanceOf(DeviceException.class);
        }
      }
      try (var reopened = open(disk)) {
        execute(reopened, first);
      }
    }
  }

  @Test
  void aDurableWriteThatFindsNoSpaceDoesNotFailLaterRequests() throws Exception {
    try (var disk = MountedImage.create(root, "xfs", 512);
        var device = openShared(disk)) {
      disk.fill();
      assertThatThrownBy(() -> device.write(512, data(1 << 20, 1), WriteOption.ONLY_DURABLE))
          .isInstanceOfSatisfying(
              DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.NO_SPACE));
      Files.write(disk.directory().resolve("foreign"), new byte[0]);

      for (DurableRequest request : DurableRequest.values()) {
        execute(device, request);
      }
    }
  }

  private void execute(FileDevice device, DurableRequest request) throws Exception {
    switch (request) {
      case FLUSH -> device.flush();
      case WRITE -> device.write(0, data(512, 3), WriteOption.ONLY_DURABLE);
      case ASYNC_FLUSH, ASYNC_WRITE -> {
        Batch batch = AioEngine.blockingThreadBatch();
        var outcome = new CompletableFuture<Transfer.Outcome>();
        boolean started =
            request == DurableRequest.ASYNC_FLUSH
                ? device.startFlush(batch, Transfer.flush(outcome::complete))
                : device.start(batch, 0, data(512, 3), Transfer.write(true, outcome::complete));
        assertThat(started).isTrue();
        batch.submit();
        awaitDone(outcome);
      }
    }
  }

  private static void awaitDone(Future<Transfer.Outcome> outcome) throws Exception {
    if (outcome.get() instanceof Transfer.Failed(DeviceException cause)) {
      throw cause;
    }
    assertThat(outcome.get()).isEqualTo(Transfer.Outcome.DONE);
  }

  private static FileDevice openShared(MountedImage disk) throws IOException {
    String member = disk.directory().resolve("member").toString();
    HostCommands.run("xfs_io", "-fd", "-c", "pwrite -b 1m -S 7 0 " + PAGES * PAGE, member);
    HostCommands.run("xfs_io", "-f", "-c", "reflink " + member, "-c", "fsync", member + ".image");
    return open(disk);
  }

  private static FileDevice open(MountedImage disk) throws IOException {
    return FileDevice.open(disk.directory().resolve("member"), new DeviceAccess.Exclusive());
  }

  private ByteBuffer data(int bytes, int value) {
    byte[] contents = new byte[bytes];
    Arrays.fill(contents, (byte) value);
    return buffers.acquire(bytes).put(contents).flip();
  }
}
