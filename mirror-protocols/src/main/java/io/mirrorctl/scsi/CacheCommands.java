package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.FLUSH;
import static io.mirrorctl.scsi.CommandAccessType.READ;

import io.mirrorctl.scsi.protocol.CdbLayout;
import io.mirrorctl.scsi.protocol.ScsiResult;
import java.io.IOException;
import java.util.List;

/** The SYNCHRONIZE CACHE and PRE-FETCH commands. */
final class CacheCommands {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          ScsiCommandDefinition.of(
                  "SYNCHRONIZE CACHE(10)", "35 06 ffffffff 1f ffff 00", FLUSH, CacheCommands::flush)
              .withLayout(CdbLayout.TEN),
          ScsiCommandDefinition.of(
                  "SYNCHRONIZE CACHE(16)",
                  "91 06 ffffffffffffffff ffffffff 1f 00",
                  FLUSH,
                  CacheCommands::flush)
              .withLayout(CdbLayout.SIXTEEN),
          ScsiCommandDefinition.of(
                  "PRE-FETCH(10)", "34 02 ffffffff 1f ffff 00", READ, CacheCommands::prefetch)
              .withLayout(CdbLayout.TEN),
          ScsiCommandDefinition.of(
                  "PRE-FETCH(16)",
                  "90 02 ffffffffffffffff ffffffff 1f 00",
                  READ,
                  CacheCommands::prefetch)
              .withLayout(CdbLayout.SIXTEEN));

  private CacheCommands() {}

  /** Makes all earlier writes durable, regardless of the blocks that the command specifies. */
  private static ScsiResult flush(ScsiTask task) throws IOException {
    task.unitNexus().flush();
    return ScsiResult.GOOD;
  }

  /**
   * Handles PRE-FETCH by returning the status GOOD. For this command, GOOD means that the blocks
   * did not fit into the cache, which is accurate because a mirror has no cache.
   */
  private static ScsiResult prefetch(ScsiTask task) {
    return ScsiResult.GOOD;
  }
}
