package io.mirrorctl.it;

import java.io.IOException;
import java.nio.file.Path;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Heads of LUNs end in order, are relieved, or lose their disks, under {@link HeadRounds}. */
@Tag("slow")
class EndedHeadsIT {
  @TempDir Path directory;

  @Test
  void noAcknowledgedWriteIsLost() throws IOException, InterruptedException {
    HeadRounds.run(directory, HeadTrouble.ENDED, HeadTrouble.RELIEVED, HeadTrouble.WITHOUT_DISKS);
  }
}
