package io.mirrorctl.it;

import java.io.IOException;
import java.nio.file.Path;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Runs {@link HeadRounds} in which the heads of LUNs lose their connections to ZooKeeper, to each
 * other, or both.
 */
@Tag("slow")
class CutOffHeadsIT {
  @TempDir Path directory;

  @Test
  void noAcknowledgedWriteIsLost() throws IOException, InterruptedException {
    HeadRounds.run(
        directory, HeadTrouble.WITHOUT_ZOOKEEPER, HeadTrouble.WITHOUT_INTERLINK, HeadTrouble.ALONE);
  }
}
