package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.dataStart;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.Checksums.Verify;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.resync.ScrubReport;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Random;

/** Test helpers for 2 MiB arrays with small checksum pages on simulated disks. */
public final class ChecksumRig {
  public static final int BLOCK = ChecksumArea.BLOCK_BYTES;
  public static final int SIZE = 2 << 20;
  public static final int VALUES_PER_PAGE = 40;
  public static final ChecksumArea AREA = new ChecksumArea(SIZE, 1, VALUES_PER_PAGE);

  private ChecksumRig() {}

  /** Returns the disks of an array that has space for checksums but none yet. */
  public static List<SimDisk> withRoom(int count) throws IOException {
    List<SimDisk> disks = ArrayRig.disks(count);
    ArrayCreation.plan(request(disks, SIZE), Env.system()).write();
    return disks;
  }

  public static ArrayCreation.Request request(List<SimDisk> disks, long bytes) {
    return new ArrayCreation.Request(
        "any:test",
        disks,
        List.of(),
        List.of(),
        BitmapKind.INTERNAL,
        1,
        "",
        ArrayRig.CHUNK,
        bytes / SectorRange.SECTOR_BYTES,
        true,
        false,
        false);
  }

  /** Returns the disks of a stopped array that holds {@link #content}, with complete checksums. */
  public static List<SimDisk> covered(int count) throws IOException {
    List<SimDisk> disks = withRoom(count);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      mirror.write(0, ByteBuffer.wrap(content()));
      mirror.array().checksums().turnOn(Verify.CACHED, VALUES_PER_PAGE);
      awaitInSync(mirror);
    }
    return ArrayRig.reopen(disks);
  }

  public static byte[] content() {
    byte[] all = new byte[SIZE];
    new Random(1).nextBytes(all);
    return all;
  }

  /** Changes one byte of a block on a disk, as bit rot does. */
  public static void rot(SimDisk disk, long block, int by) throws IOException {
    long at = dataStart(disk) + block * BLOCK;
    byte[] data = disk.peek(at, BLOCK);
    data[1000] = (byte) (data[1000] + by);
    disk.corrupt(at, data);
  }

  public static ScrubReport scrub(LocalMirror mirror, Correction correction) throws IOException {
    return mirror.sync().scrub(correction).join();
  }

  public static Checksums.Status status(LocalMirror mirror) {
    return mirror.array().checksums().status().orElseThrow();
  }
}
