package io.mirrorctl.volume.lifecycle;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.PoolSurvey;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.util.List;
import java.util.Set;
import java.util.UUID;

/**
 * The rule that a volume is neither created nor started automatically while unclaimed files of
 * another array have its name. After a delete, a new create and a restore of the store, the record
 * describes the old data, and those files hold the current data.
 *
 * <p>An unavailable pool cannot be listed, so it is assumed to still hold the files that this node
 * has used last under the name.
 */
public final class NamesakeRule {
  private NamesakeRule() {}

  /** Returns those of the unclaimed files that have a volume's name, but another UUID. */
  public static List<VolumeFile> namesakes(String name, UUID array, List<VolumeFile> unclaimed) {
    return unclaimed.stream()
        .filter(file -> {
          MemberFileName parts = file.fileName();
          return !parts.temporary() && parts.volume().equals(name) && !parts.array().equals(array);
        })
        .toList();
  }

  static void checkCreate(String name, UUID array, List<VolumeFile> unclaimed, PoolListings pools)
      throws ArrayException {
    List<VolumeFile> files = namesakes(name, array, unclaimed);
    if (!files.isEmpty()) {
      throw ArrayException.refused(
          "the pools hold unclaimed files of an earlier volume named %1$s; use another name, adopt them with mirrorctl assemble %1$s --remember, or delete each of them: mirrorctl delete %2$s --force"
              .formatted(name, pools.describe(files.getFirst())));
    }
  }

  /**
   * Refuses to create or start a volume if unavailable pools may hold namesakes.
   *
   * @param advice what the operator can do besides restoring or removing the pool
   */
  static void checkUnavailablePools(
      VolumeContext context, String name, UUID array, PoolSurvey survey, String advice)
      throws IOException {
    PoolListings pools = survey.pools();
    Set<VolumeFile> claimed = context.records().current().claimedFiles();
    List<VolumeFile> hidden =
        context.host().lastUsedFiles(name).stream()
            .filter(file -> !claimed.contains(file))
            .filter(
                file -> pools.find(file.pool()).filter(pool -> pool.status().isEmpty()).isPresent())
            .toList();
    List<VolumeFile> files = namesakes(name, array, hidden);
    if (!files.isEmpty()) {
      throw ArrayException.refused(
          "this node has last used another volume named %s, whose file may still be in the unavailable pool %s; restore or remove that pool, or %s"
              .formatted(name, pools.label(files.getFirst().pool()), advice));
    }
  }

  static void checkStart(VolumeRecord record, List<VolumeFile> unclaimed, PoolListings pools)
      throws ArrayException {
    List<VolumeFile> files = namesakes(record.name(), record.uuid(), unclaimed);
    if (!files.isEmpty()) {
      throw ArrayException.refused(
              "the unclaimed file %2$s belongs to another volume named %1$s, which may be the newer one; to use that volume, run mirrorctl stop %1$s --forget and then mirrorctl assemble %1$s --remember; otherwise run mirrorctl delete %2$s --force"
                  .formatted(record.name(), pools.describe(files.getFirst())))
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
  }
}
