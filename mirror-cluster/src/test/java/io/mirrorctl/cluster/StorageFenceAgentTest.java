package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.reflect.Reflection;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.FenceableDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.member.FenceAgent;
import io.mirrorctl.dlm.member.Incarnation;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class StorageFenceAgentTest {
  private static final int ARRAYS = 5;

  private final CountDownLatch allAsked = new CountDownLatch(ARRAYS);

  /** Returns an array whose disk replies only when the disks of all arrays have been asked. */
  private DiskServerNodeFencer array(boolean refuses) {
    FenceableDevice disk =
        Reflection.newProxy(
            FenceableDevice.class,
            (_, method, _) -> {
              if (!method.getName().equals("fence")) {
                return "disk";
              }
              allAsked.countDown();
              if (!allAsked.await(TestTimeout.SECONDS, TimeUnit.SECONDS) || refuses) {
                throw new IOException("the disk has not confirmed the fence");
              }
              return FenceableDevice.FenceResult.DONE;
            });
    return new DiskServerNodeFencer(List.of(disk), null, 4, Runnable::run);
  }

  @ParameterizedTest
  @CsvSource({"-1, true", "0, false", "4, false"})
  void arraysAreFencedConcurrentlyAndAllMustConfirm(int refusing, boolean isFenced) {
    List<DiskServerNodeFencer> arrays =
        IntStream.range(0, ARRAYS).mapToObj(number -> array(number == refusing)).toList();
    var agent = new StorageFenceAgent(arrays, FenceAgent.none(), Env.system().io());

    FenceAgent.Answer answer = agent.fence(new Incarnation(2, 7)).toCompletableFuture().join();

    assertThat(answer instanceof FenceAgent.Answer.Fenced).isEqualTo(isFenced);
  }
}
