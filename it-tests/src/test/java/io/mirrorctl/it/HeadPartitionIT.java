package io.mirrorctl.it;

import java.io.IOException;
import java.nio.file.Path;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Runs {@link HeadFaultRounds} in which the heads of LUNs lose their connections to ZooKeeper, to
 * each other, or both.
 */
@Tag("slow")
class HeadPartitionIT {
  @TempDir Path directory;

  @Test
  void noAcknowledgedWriteIsLost() throws IOException, InterruptedException {
    HeadFaultRounds.run(
        directory, HeadFault.WITHOUT_ZOOKEEPER, HeadFault.WITHOUT_INTERLINK, HeadFault.ALONE);
  }
}
