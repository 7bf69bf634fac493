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
  private static final int TABLE_FLAG = 1 << 4;

  /** DM_BUFFER_FULL_FLAG, which indicates that the response did not fit in the buffer. */
  private static final int BUFFER_FULL = 1 << 8;

  private static final int HEADER_BYTES = 312;
  private static final int RESPONSE_BYTES = 64 << 10;

  private static final int SIZE_OFFSET = 12;
  private static final int START_OFFSET = 16;
  private static final int COUNT_OFFSET = 20;
  private static final int FLAGS_OFFSET = 28;
  private static final int DEVICE_OFFSET = 40;

  private static final int TARGET_BYTES = 40;
  private static final int NEXT_OFFSET = 20;
  private static final int TYPE_OFFSET = 24;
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
      MemorySegment memory = arena.allocate(RESPONSE_BYTES, 8);
      ByteBuffer buffer = memory.asByteBuffer().order(ByteOrder.nativeOrder());
      buffer.putInt(0, 4); // The major version of the interface.
      buffer.putInt(SIZE_OFFSET, RESPONSE_BYTES).putInt(START_OFFSET, HEADER_BYTES);
      buffer.putInt(FLAGS_OFFSET, TABLE_FLAG).putLong(DEVICE_OFFSET, number());
      return Libc.ioctl(control, TABLE_STATUS, memory) < 0
          ? ImmutableList.of()
          : parseTargets(buffer);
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
   * @param response the whole response, in native byte order
   * @return the targets, or an empty list if the response is truncated or invalid
   */
  static ImmutableList<Target> parseTargets(ByteBuffer response) {
    if (response.capacity() < HEADER_BYTES || (response.getInt(FLAGS_OFFSET) & BUFFER_FULL) != 0) {
      return ImmutableList.of();
    }
    long first = Integer.toUnsignedLong(response.getInt(START_OFFSET));
    long end = Math.min(response.capacity(), Integer.toUnsignedLong(response.getInt(SIZE_OFFSET)));
    int count = response.getInt(COUNT_OFFSET);
    var targets = ImmutableList.<Target>builder();
    long at = first;
    for (int i = 0; i < count; i++) {
      if (at < HEADER_BYTES || at > end - TARGET_BYTES) {
        return ImmutableList.of();
      }
      int targetOffset = (int) at;
      long next = first + Integer.toUnsignedLong(response.getInt(targetOffset + NEXT_OFFSET));
      long limit = Math.min(next, end);
      if (limit < at + TARGET_BYTES) {
        return ImmutableList.of();
      }
      String type =
          readString(response, targetOffset + TYPE_OFFSET, targetOffset + TYPE_OFFSET + TYPE_BYTES);
      String arguments = readString(response, targetOffset + TARGET_BYTES, (int) limit);
      targets.add(
          new Target(
              type,
              ImmutableList.copyOf(Splitter.on(' ').omitEmptyStrings().splitToList(arguments))));
      at = next;
    }
    return targets.build();
  }

  /** Returns the text up to the first zero byte. */
  private static String readString(ByteBuffer response, int start, int end) {
    int length = 0;
    while (start + length < end && response.get(start + length) != 0) {
      length++;
    }
    byte[] bytes = new byte[length];
    response.get(start, bytes);
    return new String(bytes, StandardCharsets.ISO_8859_1);
  }
}
