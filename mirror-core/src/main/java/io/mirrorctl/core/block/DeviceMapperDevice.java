package io.mirrorctl.core.block;

import com.google.common.base.Splitter;
import com.google.common.collect.ImmutableList;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;

/**
 * A device-mapper device, such as an LVM volume, identified by its major and minor numbers.
 *
 * <p>The device's table is queried with DM_TABLE_STATUS ({@code linux/dm-ioctl.h}), which requires
 * root.
 */
record DeviceMapperDevice(int major, int minor) {
  private static final Path CONTROL = Path.of("/dev/mapper/control");
  private static final long TABLE_STATUS = 0xc138fd0cL;

  /** DM_STATUS_TABLE_FLAG, which requests the table itself rather than its runtime status. */
  private static final int TABLE = 1 << 4;

  /** DM_BUFFER_FULL_FLAG, which indicates that the response did not fit in the buffer. */
  private static final int BUFFER_FULL = 1 << 8;

  private static final int HEADER_BYTES = 312;
  private static final int ANSWER_BYTES = 64 << 10;

  private static final int AT_SIZE = 12;
  private static final int AT_START = 16;
  private static final int AT_COUNT = 20;
  private static final int AT_FLAGS = 28;
  private static final int AT_DEVICE = 40;

  private static final int TARGET_BYTES = 40;
  private static final int AT_NEXT = 20;
  private static final int AT_TYPE = 24;
  private static final int TYPE_BYTES = 16;

  /**
   * A device-mapper target, which defines one part of the device.
   *
   * @param type the target type, such as {@code linear}
   * @param arguments the arguments, whose meaning depends on the type
   */
  record Target(String type, ImmutableList<String> arguments) {}

  /**
   * Parses a device name as it appears in tables, such as {@code 253:2}. Returns empty if the name
   * has another form.
   */
  static Optional<DeviceMapperDevice> parse(String name) {
    List<String> numbers = Splitter.on(':').splitToList(name);
    if (numbers.size() != 2) {
      return Optional.empty();
    }
    try {
      return Optional.of(
          new DeviceMapperDevice(
              Integer.parseInt(numbers.get(0)), Integer.parseInt(numbers.get(1))));
    } catch (NumberFormatException e) {
      return Optional.empty();
    }
  }

  /**
   * Returns the targets in the device's table. The list is empty if the targets cannot be
   * determined, or if the device is not a device-mapper device.
   */
  ImmutableList<Target> table() {
    int control = Libc.open(CONTROL, Libc.O_RDWR);
    if (control < 0) {
      return ImmutableList.of();
    }
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment memory = arena.allocate(ANSWER_BYTES, 8);
      ByteBuffer question = memory.asByteBuffer().order(ByteOrder.nativeOrder());
      question.putInt(0, 4); // The major version of the interface.
      question.putInt(AT_SIZE, ANSWER_BYTES).putInt(AT_START, HEADER_BYTES);
      question.putInt(AT_FLAGS, TABLE).putLong(AT_DEVICE, number());
      return Libc.ioctl(control, TABLE_STATUS, memory) < 0 ? ImmutableList.of() : targets(question);
    } finally {
      Libc.close(control);
    }
  }

  /** Returns the major and minor numbers in the kernel's packed encoding. */
  private long number() {
    return (minor & 0xff) | ((long) major << 8) | ((long) (minor & ~0xff) << 12);
  }

  /**
   * Parses the targets in a DM_TABLE_STATUS response.
   *
   * @param answer the whole response, in native byte order
   * @return the targets, or an empty list if the response is truncated or invalid
   */
  static ImmutableList<Target> targets(ByteBuffer answer) {
    if (answer.capacity() < HEADER_BYTES || (answer.getInt(AT_FLAGS) & BUFFER_FULL) != 0) {
      return ImmutableList.of();
    }
    long first = Integer.toUnsignedLong(answer.getInt(AT_START));
    long end = Math.min(answer.capacity(), Integer.toUnsignedLong(answer.getInt(AT_SIZE)));
    int count = answer.getInt(AT_COUNT);
    var targets = ImmutableList.<Target>builder();
    long at = first;
    for (int i = 0; i < count; i++) {
      if (at < HEADER_BYTES || at > end - TARGET_BYTES) {
        return ImmutableList.of();
      }
      int place = (int) at;
      long next = first + Integer.toUnsignedLong(answer.getInt(place + AT_NEXT));
      long limit = Math.min(next, end);
      if (limit < at + TARGET_BYTES) {
        return ImmutableList.of();
      }
      String type = text(answer, place + AT_TYPE, place + AT_TYPE + TYPE_BYTES);
      String arguments = text(answer, place + TARGET_BYTES, (int) limit);
      targets.add(
          new Target(
              type,
              ImmutableList.copyOf(Splitter.on(' ').omitEmptyStrings().splitToList(arguments))));
      at = next;
    }
    return targets.build();
  }

  /** Returns the text up to the first zero byte. */
  private static String text(ByteBuffer answer, int start, int end) {
    int length = 0;
    while (start + length < end && answer.get(start + length) != 0) {
      length++;
    }
    byte[] bytes = new byte[length];
    answer.get(start, bytes);
    return new String(bytes, StandardCharsets.ISO_8859_1);
  }
}
