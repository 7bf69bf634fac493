package io.mirrorctl.it;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;

/**
 * The sequence of requests to a disk, as recorded by QEMU's blklogwrites driver (and the kernel's
 * dm-log-writes). Sectors are 512 bytes.
 */
final class WriteLog {
  private static final long MAGIC = 0x6a736677736872L;
  private static final int SECTOR = 512;
  private static final int FLUSH = 1;
  private static final int FUA = 2;
  private static final int DISCARD = 4;

  /**
   * A logged request.
   *
   * @param data the written data; empty for a flush, and for a discard, which has no effect here
   */
  private record Entry(long offset, ByteBuffer data, boolean durable) {}

  private final List<Entry> entries = new ArrayList<>();

  private WriteLog() {}

  static WriteLog read(Path file) throws IOException {
    ByteBuffer log = ByteBuffer.wrap(Files.readAllBytes(file)).order(ByteOrder.LITTLE_ENDIAN);
    if (log.getLong(0) != MAGIC || log.getInt(24) != SECTOR) {
      throw new IOException(file + " is no log of writes with sectors of 512 bytes");
    }
    WriteLog read = new WriteLog();
    int at = SECTOR;
    for (long left = log.getLong(16); left > 0; left--) {
      long flags = log.getLong(at + 16);
      int length = (flags & DISCARD) != 0 ? 0 : Math.toIntExact(log.getLong(at + 8)) * SECTOR;
      read.entries.add(
          new Entry(
              log.getLong(at) * SECTOR,
              log.slice(at + SECTOR, length),
              (flags & (FLUSH | FUA)) != 0));
      at += SECTOR + length;
    }
    return read;
  }

  /** A callback that inspects the disk in the state that it had at one point in the log. */
  @FunctionalInterface
  interface CrashPointCheck {
    void verify() throws Exception;
  }

  /**
   * Replays the log onto a copy of the disk's initial state, and invokes the callback whenever
   * something has become durable.
   *
   * @return the number of times that the callback was invoked
   */
  int replay(Path disk, CrashPointCheck check) throws Exception {
    int crashPoints = 0;
    for (Entry entry : entries) {
      try (var channel = FileChannel.open(disk, StandardOpenOption.WRITE)) {
        ByteBuffer data = entry.data().duplicate();
        long offset = entry.offset();
        while (data.hasRemaining()) {
          offset += channel.write(data, offset);
        }
      }
      if (entry.durable()) {
        crashPoints++;
        check.verify();
      }
    }
    return crashPoints;
  }
}
