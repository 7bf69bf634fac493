package io.mirrorctl.it;

import java.io.IOException;
import java.nio.file.Path;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Runs {@link HeadFaultRounds} in which the heads of LUNs stop cleanly, hand over the master role,
 * or lose their disks.
 */
@Tag("slow")
class HeadShutdownIT {
  @TempDir Path directory;

  @Test
  void noAcknowledgedWriteIsLost() throws IOException, InterruptedException {
    HeadFaultRounds.run(directory, HeadFault.ENDED, HeadFault.RELIEVED, HeadFault.WITHOUT_DISKS);
  }
}
