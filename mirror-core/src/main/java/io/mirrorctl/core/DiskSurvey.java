package io.mirrorctl.core;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockRead;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/**
 * The state of the disks that were passed to {@link LocalMirror#open}, determined without writing.
 *
 * @param members the disks that have an md superblock
 * @param problems explains, for each other disk, why it is not a member
 * @param allBlank whether every disk exists and starts with zeroes
 */
record DiskSurvey(List<Path> members, List<String> problems, boolean allBlank) {
  /** This range includes the bitmap of a member whose superblock was erased. */
  private static final int BLANK_BYTES = 1 << 20;

  /**
   * Examines the disks. A disk that exists but cannot be opened is an error, because another
   * process may be using it.
   */
  static DiskSurvey of(String array, List<Path> disks) throws IOException {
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
            case SuperblockRead.Valid(Superblock superblock) -> {
              checkName(array, disk, superblock.setName());
              members.add(disk);
            }
            case SuperblockRead.Unsupported _ ->
                members.add(disk); // Assembly explains the refusal.
            case SuperblockRead.Corrupt _ -> problems.add(disk + " has a corrupt superblock");
            case SuperblockRead.Absent _ when isBlank(device) -> {
              blank++;
              problems.add(disk + " is blank");
            }
            case SuperblockRead.Absent _ -> problems.add(disk + " holds other data");
          }
        } catch (DeviceException e) {
          problems.add(disk + " cannot be read: " + e.getMessage());
        }
      }
    }
    return new DiskSurvey(members, problems, blank == disks.size());
  }

  private static void checkName(String array, Path disk, String recorded) throws ArrayException {
    String name = recorded.substring(recorded.lastIndexOf(':') + 1);
    if (!name.equals(array)) {
      throw ArrayException.refused(
          "%s belongs to array %s, not %s; correct the name or the disks in NewArray.of"
              .formatted(disk, name, array));
    }
  }

  private static boolean isBlank(BlockDevice device) throws IOException {
    ByteBuffer start = ByteBuffer.allocate((int) Math.min(BLANK_BYTES, device.sizeBytes()));
    device.read(0, start);
    return start.flip().equals(ByteBuffer.allocate(start.capacity()));
  }
}
