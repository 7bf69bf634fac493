package io.mirrorctl.core;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/**
 * The state of the disks that were passed to {@link LocalMirror#open}. The state is determined
 * without writing to the disks.
 *
 * @param members the disks that have an md superblock
 * @param problems one message for each of the remaining disks, explaining why that disk is not a
 *     member
 * @param allBlank whether every disk exists and starts with zeroes
 */
record DiskInspectionResult(List<Path> members, List<String> problems, boolean allBlank) {
  /**
   * The number of leading bytes that must be zero on a blank disk. These bytes reach as far as a
   * member's bitmap, so a member with an erased superblock is not mistaken for a blank disk.
   */
  private static final int BLANK_BYTES = 1 << 20;

  /**
   * Examines the disks. A disk that exists but cannot be opened is an error, because another
   * process might be using it.
   */
  static DiskInspectionResult of(String array, List<Path> disks) throws IOException {
    List<Path> members = new ArrayList<>();
    List<String> problems = new ArrayList<>();
    int blank = 0;
    for (Path disk : disks) {
      if (Files.notExists(disk)) {
        problems.add(disk + " does not exist");
        continue;
      }
      if (Files.isRegularFile(disk) && Files.size(disk) == 0) {
        problems.add(disk + " has a size of 0 bytes");
        continue;
      }
      try (BlockDevice device = FileDevice.open(disk, new DeviceAccess.ReadOnly())) {
        try {
          switch (MemberMetadata.readSuperblock(device)) {
            case SuperblockReadResult.Valid(Superblock superblock) -> {
              checkName(array, disk, superblock.setName());
              members.add(disk);
            }
            case SuperblockReadResult.Unsupported _ ->
                members.add(
                    disk); // Keep the disk, so that assembly reports why it is not supported.
            case SuperblockReadResult.Corrupt _ -> problems.add(disk + " has a corrupt superblock");
            case SuperblockReadResult.Absent _
                when isZero(device, 0, Math.min(BLANK_BYTES, device.sizeBytes())) -> {
              blank++;
              problems.add(disk + " is blank");
            }
            case SuperblockReadResult.Absent _ -> problems.add(disk + " holds other data");
          }
        } catch (DeviceException e) {
          problems.add(disk + " cannot be read: " + e.getMessage());
        }
      }
    }
    return new DiskInspectionResult(members, problems, blank == disks.size());
  }

  private static void checkName(String array, Path disk, String recorded) throws ArrayException {
    String name = recorded.substring(recorded.lastIndexOf(':') + 1);
    if (!name.equals(array)) {
      throw ArrayException.refused(
          "%s belongs to array %s, not %s; correct the name or the disks in NewArray.of"
              .formatted(disk, name, array));
    }
  }

  /**
   * Checks that a disk contains only zeroes. Holes in a file are not read.
   *
   * @param maxBytes the maximum number of bytes to read, because reading a large disk takes hours
   * @throws ArrayException if the disk holds data, or if more than {@code maxBytes} would have to
   *     be read
   */
  static void checkEmpty(Path disk, long maxBytes) throws IOException {
    try (BlockDevice device = FileDevice.open(disk, new DeviceAccess.ReadOnly())) {
      long offset = 0;
      long allocated = 0;
      while (offset < device.sizeBytes()) {
        for (BlockDevice.Extent extent : device.extents(offset, device.sizeBytes() - offset)) {
          allocated += extent.zero() ? 0 : extent.length();
          if (allocated > maxBytes) {
            throw ArrayException.refused(
                "%s is too large to verify that it is blank; if it holds no data that you need, call LocalMirror.createWithErase once"
                    .formatted(disk));
          }
          if (!extent.zero() && !isZero(device, offset, extent.length())) {
            throw ArrayException.refused(
                "%s holds other data; check the path, or call LocalMirror.createWithErase to overwrite it"
                    .formatted(disk));
          }
          offset += extent.length();
        }
      }
    }
  }

  private static boolean isZero(BlockDevice device, long offset, long length) throws IOException {
    ByteBuffer zeroes = ByteBuffer.allocate((int) Math.min(length, BLANK_BYTES));
    ByteBuffer content = ByteBuffer.allocate(zeroes.capacity());
    for (long done = 0; done < length; done += content.limit()) {
      device.read(offset + done, content.clear().limit((int) Math.min(length - done, BLANK_BYTES)));
      if (!content.flip().equals(zeroes.limit(content.limit()))) {
        return false;
      }
    }
    return true;
  }
}
