package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.format.BitmapKind;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests crash consistency with two members on one disk whose requests QEMU logs. The disk is
 * restored to every point at which something had become durable, and the array is assembled from
 * it.
 */
@Tag("nightly")
class WriteLogIT {
  private static final int MEMBER_BYTES = 4 << 20;
  private static final int BLOCK = 4096;
  private static final int WRITES = 24;

  @TempDir Path directory;

  @Test
  void theArrayIsIntactAtEveryPointAtWhichSomethingBecameDurable() throws Exception {
    List<Path> members =
        TestArrayCreator.create(directory, MEMBER_BYTES, 2, BitmapKind.INTERNAL, 65536);
    Path disk = directory.resolve("disk");
    Path before = directory.resolve("before");
    join(members, disk);
    Files.copy(disk, before);
    Path log = Files.createFile(directory.resolve("writes"));
    try (var _ = daemon(disk, log)) {
      runWorkload();
    }

    var newest = new AtomicInteger();
    int crashPoints =
        WriteLog.read(log)
            .replay(
                before,
                () -> {
                  split(before, members);
                  newest.set(check(members, newest.get()));
                });

    assertThat(newest).as("writes that were there in the end").hasValue(WRITES);
    assertThat(Files.mismatch(before, disk)).as("replayed and real disk").isEqualTo(-1);
    System.out.printf("%d moments at which something had become durable%n", crashPoints);
  }

  private static void join(List<Path> members, Path disk) throws IOException {
    for (Path member : members) {
      Files.write(
          disk, Files.readAllBytes(member), StandardOpenOption.CREATE, StandardOpenOption.APPEND);
    }
  }

  private static void split(Path disk, List<Path> members) throws IOException {
    try (var from = FileChannel.open(disk)) {
      for (int i = 0; i < members.size(); i++) {
        ByteBuffer all = ByteBuffer.allocate(MEMBER_BYTES);
        while (all.hasRemaining()) {
          from.read(all, (long) i * MEMBER_BYTES + all.position());
        }
        Files.write(members.get(i), all.array());
      }
    }
  }

  private Path socket() {
    return directory.resolve("disk.sock");
  }

  /** Starts a server that exports both halves of the disk over NBD. */
  private Background daemon(Path disk, Path log) {
    var command = new ArrayList<String>(List.of("qemu-storage-daemon"));
    command.addAll(List.of("--blockdev", "driver=file,node-name=disk,filename=" + disk));
    command.addAll(List.of("--blockdev", "driver=file,node-name=log,filename=" + log));
    command.addAll(
        List.of(
            "--blockdev",
            "driver=blklogwrites,node-name=logged,file=disk,log=log,log-sector-size=512,"
                + "log-super-update-interval=1"));
    command.addAll(List.of("--nbd-server", "addr.type=unix,addr.path=" + socket()));
    for (int i = 0; i < 2; i++) {
      String half = "offset=%d,size=%d".formatted(i * MEMBER_BYTES, MEMBER_BYTES);
      command.addAll(
          List.of("--blockdev", "driver=raw,node-name=m%d,file=logged,%s".formatted(i, half)));
      command.addAll(
          List.of(
              "--export", "type=nbd,id=e%d,node-name=m%d,name=m%d,writable=on".formatted(i, i, i)));
    }
    Background daemon = Background.start(command, directory.resolve("disk.log"));
    daemon.awaitListening(socket());
    return daemon;
  }

  /**
   * Runs the workload. Each write is made durable, by FUA or by a flush, before the next one
   * starts.
   */
  private void runWorkload() throws IOException, InterruptedException {
    List<String> disks =
        List.of("nbd+unix:///m0?socket=" + socket(), "nbd+unix:///m1?socket=" + socket());
    try (var array = ServedArray.start(directory, disks, CrashRounds.WRITE_CACHE)) {
      try (var client = QemuIo.open(array.uri())) {
        for (int write = 1; write <= WRITES; write++) {
          boolean fua = write % 2 == 0;
          client.run(
              "write %s -P %d %d %d".formatted(fua ? "-f" : "", write, offset(write), BLOCK));
          if (!fua) {
            client.run("flush");
          }
        }
        client.quit();
      }
      assertThat(array.node().terminate()).as(array.node().log()).isZero();
    }
  }

  /**
   * Returns the offset of a write. The writes are spread over chunks throughout the array, and hit
   * some chunks twice.
   */
  private static long offset(int write) {
    return (write % 12) * 131072L + write * (long) BLOCK;
  }

  /**
   * Verifies the array on the given members.
   *
   * @param previousNewest the newest write that was present at the previous check
   * @return the newest write that is present now
   */
  private static int check(List<Path> members, int previousNewest) throws Exception {
    int newest = 0;
    try (LocalMirror mirror = LocalMirror.assemble(members.toArray(Path[]::new))) {
      byte[][] found = new byte[WRITES + 1][];
      for (int write = 1; write <= WRITES; write++) {
        found[write] = read(mirror, write);
        newest = holdsWrite(found[write], write) ? write : newest;
      }
      assertThat(newest).as("newest write").isGreaterThanOrEqualTo(previousNewest);
      for (int write = 1; write < newest; write++) {
        assertThat(holdsWrite(found[write], write))
            .as("write %d was durable before %d began", write, newest)
            .isTrue();
      }
      Awaitility.await().atMost(TestTimeout.AFTER).until(() -> mirror.sync().isIdle());
      for (int write = 1; write <= WRITES; write++) {
        assertThat(read(mirror, write))
            .as("write %d after the resync", write)
            .isEqualTo(found[write]);
      }
    }
    assertThat(MemberFiles.sameData(members.get(0), members.get(1))).as("members equal").isTrue();
    return newest;
  }

  private static byte[] read(LocalMirror mirror, int write) throws IOException {
    byte[] data = new byte[BLOCK];
    mirror.read(offset(write), ByteBuffer.wrap(data));
    return data;
  }

  private static boolean holdsWrite(byte[] data, int write) {
    for (byte one : data) {
      if (one != write) {
        return false;
      }
    }
    return true;
  }
}
