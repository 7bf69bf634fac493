package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

@Tag("slow")
class ChildJvmTest {
  /** A program that prints its PID, or the PID of a stopped child of its own, and then waits. */
  static final class Waiting {
    private Waiting() {}

    public static void main(String[] arguments) throws Exception {
      if (arguments.length == 0) {
        System.out.println(ProcessHandle.current().pid());
      } else {
        ChildJvm child = ChildJvm.start(Waiting.class, List.of("-Xmx32m"));
        String pid = child.output().readLine();
        child.pause();
        System.out.println(pid);
      }
      Thread.sleep(Duration.ofMinutes(5));
    }
  }

  @Test
  void aStoppedChildDiesWithItsKilledParent() throws Exception {
    try (var parent = ChildJvm.start(Waiting.class, List.of("-Xmx32m"), "with child")) {
      long pid = Long.parseLong(parent.output().readLine());
      ProcessHandle child = ProcessHandle.of(pid).orElseThrow();
      assertThat(child.isAlive()).isTrue();
      parent.kill();
      await().atMost(TestTimeout.AFTER).until(() -> !child.isAlive());
    }
  }
}
