package io.mirrorctl.core.block;

import static java.lang.foreign.ValueLayout.JAVA_BYTE;
import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_SHORT;

import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;

/** A utility that sends a query command to a SCSI disk through {@code SG_IO}. */
final class SgIoQuerySender {
  static final long SG_IO = 0x2285;

  private static final int SENSE_BYTES = 32;
  private static final int TIMEOUT_MILLIS = 30_000;
  private static final int FROM_DEVICE = -3;
  private static final int CHECK_CONDITION = 2;

  /**
   * The maximum number of attempts. A disk may return CHECK CONDITION several times before it
   * executes the command.
   */
  private static final int MAX_ATTEMPTS = 5;

  private SgIoQuerySender() {}

  /**
   * The outcome of a command.
   *
   * @param result the ioctl's result, which is the negated errno if the kernel did not send the
   *     command
   * @param status the SCSI status
   * @param hostStatus the host status, which the kernel reports for the path to the disk
   */
  record Outcome(int result, int status, int hostStatus) {
    boolean isSuccess() {
      return result >= 0 && status == 0 && hostStatus == 0;
    }
  }

  /**
   * Sends a command and waits for the response.
   *
   * @param into the buffer for the response
   */
  static Outcome send(DiskCalls disk, byte[] command, MemorySegment into) throws DeviceException {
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
        if (result < 0 || outcome.status() != CHECK_CONDITION || attempt == MAX_ATTEMPTS) {
          return outcome;
        }
      }
    }
  }

  /** A reader for the provisioning flags in a SCSI disk's response to READ CAPACITY (16). */
  static final class ScsiCapacity {
    private static final int RESPONSE_BYTES = 32;
    private static final int PROVISIONING_OFFSET = 14;

    /**
     * The LBPME and LBPRZ bits, which indicate that blocks can be unmapped and then read as zeroes.
     */
    private static final int UNMAPPED_ARE_ZERO = 0xc0;

    private ScsiCapacity() {}

    /**
     * Returns whether the disk guarantees that unmapped blocks read as zeroes. For a SATA disk, the
     * response to this SCSI query comes from Linux rather than from the disk. Linux reports this
     * guarantee only for SATA models that are known to return zeroes reliably.
     */
    static boolean unmappedReadsAsZero(DiskCalls disk) {
      byte[] command = new byte[16];
      command[0] = (byte) 0x9e;
      command[1] = 0x10;
      command[13] = RESPONSE_BYTES;
      try (Arena arena = Arena.ofConfined()) {
        MemorySegment response = arena.allocate(RESPONSE_BYTES, 8);
        return SgIoQuerySender.send(disk, command, response).isSuccess()
            && (response.get(JAVA_BYTE, PROVISIONING_OFFSET) & UNMAPPED_ARE_ZERO)
                == UNMAPPED_ARE_ZERO;
      } catch (DeviceException closed) {
        return false;
      }
    }
  }
}
