package io.mirrorctl.attach.worker;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import java.util.concurrent.CompletableFuture;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(TestTimeout.SECONDS)
class ParallelNodeProberTest {
  @Test
  void silentNodesAreSkippedUntilTheyRespond() throws Exception {
    var silence = new CompletableFuture<Void>();
    var probes =
        new ParallelNodeProber(
            3,
            0,
            node -> {
              if (node != 2) {
                silence.join();
              }
            },
            Env.system());
    try {
      assertThat(probes.next().node()).isEqualTo(2);
      assertThat(probes.next().node()).isEqualTo(2);
    } finally {
      silence.complete(null);
    }
    Awaitility.await().atMost(TestTimeout.AFTER).until(() -> probes.next().node() == 0);
  }
}
