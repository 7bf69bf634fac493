package io.mirrorctl.core.array;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.array.internal.member.DiskSizeCompatibilityChecker;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.format.SuperblockArrayName;
import io.mirrorctl.core.format.VolumeLayout;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The specification of a volume's array, which is created on new files with equal contents. The
 * array has checksums and needs no resync. Its creation neither reads nor writes the data area, so
 * the time that it takes does not depend on the size.
 *
 * @param name the array's name, as for {@link NewArray}
 * @param sectorBytes the sector size that clients see, or 0 for the largest sector size of the
 *     members. It is recorded only in the superblock extension, so that every version of Linux
 *     accepts the members
 * @param cluster the cluster whose nodes share the array; empty if the layout has a single slot
 */
public record NewVolume(
    String name, UUID uuid, VolumeLayout layout, int sectorBytes, Optional<String> cluster) {
  public NewVolume {
    SuperblockArrayName.validationError(name)
        .ifPresent(reason -> {
          throw new IllegalArgumentException(reason);
        });
    checkArgument(
        cluster.isPresent() == (layout.slots() > 1),
        "a volume has several slots only in a cluster, but %s has %s",
        name,
        layout.slots());
  }

  /**
   * Durably writes the metadata of the array, with the superblocks last. The devices stay open.
   *
   * @param members the files in role order, each of at least {@link VolumeLayout#fileBytes}. The
   *     caller guarantees that they read as zeroes and that no array has ever used them
   */
  public void write(List<? extends BlockDevice> members, Env env) throws IOException {
    write(members, members.size(), Optional.empty(), env);
  }

  /**
   * Works like {@link #write(List, Env)}, for files that have been filled with the same data. The
   * array does not get the mark of one that was never written.
   *
   * @param raidDisks the number of roles, of which those without a file are vacant
   */
  public void writeFilled(List<? extends BlockDevice> members, int raidDisks, Env env)
      throws IOException {
    write(members, raidDisks, Optional.of(ChecksumKind.COMBINED), env);
  }

  private void write(
      List<? extends BlockDevice> members, int raidDisks, Optional<ChecksumKind> filled, Env env)
      throws IOException {
    for (BlockDevice member : members) {
      DiskSizeCompatibilityChecker.checkLogicalBlockSize(member, sectorBytes);
      if (member.sizeBytes() < layout.fileBytes()) {
        throw ArrayException.failed(
            "%s has %d bytes, but a member of %s needs %d"
                .formatted(member.name(), member.sizeBytes(), name, layout.fileBytes()));
      }
    }
    ArrayCreation.Request request =
        NewArray.of(name, members.stream().map(BlockDevice::name).toArray(String[]::new))
            .withNodes(layout.slots())
            .withAssumeClean()
            .withChecksums(Checksums.Verify.CACHED)
            .on(members, cluster)
            .withRaidDisks(raidDisks);
    ArrayCreation.onNewFiles(request, uuid, layout.member(), filled, sectorBytes, env).write();
  }
}
