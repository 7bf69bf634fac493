package io.mirrorctl.it;

import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Runs {@link HeadFaultRounds} in which the heads of LUNs lose their connections to ZooKeeper, to
 * each other, or both.
 */
@Tag("slow")
class HeadPartitionIT {
  private static final List<HeadFault> FAULTS =
      List.of(HeadFault.WITHOUT_ZOOKEEPER, HeadFault.WITHOUT_INTERLINK, HeadFault.ALONE);

  @TempDir Path directory;

  @Test
  void noAcknowledgedWriteIsLost() throws IOException, InterruptedException {
    HeadFaultRounds.run(directory, HeadFaultRounds.MAIN_MODES, FAULTS);
  }

  @Repetition(of = "noAcknowledgedWriteIsLost")
  @Test
  void noAcknowledgedWriteIsLostInAnyMode() throws IOException, InterruptedException {
    HeadFaultRounds.run(directory, HeadFaultRounds.ALL_MODES, FAULTS);
  }
}
