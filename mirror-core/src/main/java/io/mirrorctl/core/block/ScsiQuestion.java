package io.mirrorctl.core.block;

import static java.lang.foreign.ValueLayout.JAVA_BYTE;
import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_SHORT;

import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;

/** A command by which a SCSI disk describes itself, sent by {@code SG_IO}. */
final class ScsiQuestion {
  static final long SG_IO = 0x2285;

  private static final int SENSE_BYTES = 32;
  private static final int TIMEOUT_MILLIS = 30_000;
  private static final int FROM_DEVICE = -3;
  private static final int CHECK_CONDITION = 2;

  /** As often as a disk may have something to report first. */
  private static final int TRIES = 5;

  private ScsiQuestion() {}

  /**
   * What became of it.
   *
   * @param result of the ioctl: minus the errno if the kernel does not send it
   * @param status of SCSI
   * @param transport what the kernel says of the way to the disk
   */
  record Outcome(int result, int status, int transport) {
    boolean isAnswered() {
      return result >= 0 && status == 0 && transport == 0;
    }
  }

  /**
   * Asks, and waits for the answer.
   *
   * @param into for the answer
   */
  static Outcome ask(DiskCalls disk, byte[] command, MemorySegment into) throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment header = arena.allocate(88, 8); // struct sg_io_hdr
      header.set(JAVA_INT, 0, 'S');
      header.set(JAVA_INT, 4, FROM_DEVICE);
      header.set(JAVA_BYTE, 8, (byte) command.length);
      header.set(JAVA_BYTE, 9, (byte) SENSE_BYTES);
      header.set(JAVA_INT, 12, (int) into.byteSize());
      header.set(ValueLayout.ADDRESS, 16, into);
      header.set(ValueLayout.ADDRESS, 24, arena.allocateFrom(JAVA_BYTE, command));
      header.set(ValueLayout.ADDRESS, 32, arena.allocate(SENSE_BYTES));
      header.set(JAVA_INT, 40, TIMEOUT_MILLIS);
      for (int attempt = 1; ; attempt++) {
        int result = disk.ioctl(SG_IO, header);
        var outcome = new Outcome(result, header.get(JAVA_BYTE, 64), header.get(JAVA_SHORT, 68));
        if (result < 0 || outcome.status() != CHECK_CONDITION || attempt == TRIES) {
          return outcome;
        }
      }
    }
  }

  /** What a SCSI disk says in its answer to READ CAPACITY (16), besides its size. */
  static final class ScsiCapacity {
    private static final int BYTES = 32;
    private static final int AT_PROVISIONING = 14;

    /** LBPME and LBPRZ: blocks can be unmapped, and read as zeroes then. */
    private static final int UNMAPPED_ARE_ZERO = 0xc0;

    private ScsiCapacity() {}

    /**
     * Whether it promises that what it has unmapped reads as zeroes. For SATA disks Linux answers,
     * and says so only of models that are known to keep that promise.
     */
    static boolean promisesZeroes(DiskCalls disk) {
      byte[] command = new byte[16];
      command[0] = (byte) 0x9e;
      command[1] = 0x10;
      command[13] = BYTES;
      try (Arena arena = Arena.ofConfined()) {
        MemorySegment answer = arena.allocate(BYTES, 8);
        return ScsiQuestion.ask(disk, command, answer).isAnswered()
            && (answer.get(JAVA_BYTE, AT_PROVISIONING) & UNMAPPED_ARE_ZERO) == UNMAPPED_ARE_ZERO;
      } catch (DeviceException closed) {
        return false;
      }
    }
  }
}
