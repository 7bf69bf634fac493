package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests {@code .ci/limit}, which stops a command that hangs. */
class CiLimitIT {
  @TempDir Path directory;
  private ScriptCheckout checkout;

  /** A program that hangs after it has written its process ID to a file. */
  static final class Hanging {
    private Hanging() {}

    public static void main(String[] arguments) throws IOException, InterruptedException {
      Files.writeString(Path.of(arguments[0]), Long.toString(ProcessHandle.current().pid()));
      new CountDownLatch(1).await();
    }
  }

  @BeforeEach
  void createCheckout() throws IOException {
    HostPrerequisites.requirePrograms("pgrep", "ps");
    checkout = new ScriptCheckout(directory);
    checkout.copy(".ci/limit");
  }

  @Test
  void theStatusOfACommandThatEndsInTimeIsKept() {
    assertThat(checkout.shell(".ci/limit 15m sh -c 'exit 7'").runUnchecked().status()).isEqualTo(7);
  }

  @Test
  void aHungGrandchildIsShownAndStopped() throws IOException {
    // The time is up as soon as the program hangs.
    checkout.stub("programs/sleep", "until test -s pid; do /bin/sleep 0.05; done");
    String java = "'" + String.join("' '", Jvm.running(Hanging.class)) + "'";
    checkout.stub("hang", java + " pid; true");

    Tool.Output run = checkout.shell(".ci/limit 15m ./hang").runUnchecked();

    assertThat(run.status()).isEqualTo(124);
    assertThat(run.out()).contains(Hanging.class.getName() + ".main");
    // An orphan remains a zombie until it is reaped, but then has no command any more.
    long pid = Long.parseLong(Files.readString(checkout.file("pid")));
    await().until(() -> ProcessHandle.of(pid).flatMap(hung -> hung.info().command()).isEmpty());
  }
}
