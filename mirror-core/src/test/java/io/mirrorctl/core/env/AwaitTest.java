package io.mirrorctl.core.env;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;

class AwaitTest {

  private final CompletableFuture<String> never = new CompletableFuture<>();

  @Test
  void aFailureNamesWhatWasWaitedForAndKeepsItsCause() {
    var cause = new IllegalStateException("no session");
    CompletableFuture<String> failed = failedFuture(cause);

    for (var wait :
        List.<ThrowingCallable>of(
            () -> Await.uninterruptibly(failed, "joining"),
            () -> Await.interruptibly(failed, "joining"),
            () -> Await.response(failed, "joining"))) {
      assertThatThrownBy(wait)
          .isInstanceOf(IOException.class)
          .hasMessage("joining: no session")
          .cause()
          .isSameAs(cause);
    }
  }

  @Test
  void doneKeepsWaitingAfterAnInterruptAndPreservesIt() throws IOException {
    var interruptedOnce =
        new CompletableFuture<String>() {
          @Override
          public String get() throws InterruptedException, ExecutionException {
            if (complete("result")) {
              throw new InterruptedException();
            }
            return super.get();
          }
        };

    assertThat(Await.uninterruptibly(interruptedOnce, "joining")).isEqualTo("result");
    assertThat(Thread.interrupted()).isTrue();
  }

  @Test
  void anInterruptEndsTheOtherWaits() {
    Thread.currentThread().interrupt();

    assertThatThrownBy(() -> Await.response(never, "joining"))
        .isInstanceOf(InterruptedIOException.class)
        .hasMessage("interrupted: joining");
    // The interrupt flag is still set.
    assertThatThrownBy(() -> Await.interruptibly(never, "joining"))
        .isInstanceOf(InterruptedException.class);
  }

  @Test
  void aTimeoutFailsTheWaitWithoutCancellingTheFuture() {
    assertThatThrownBy(() -> Await.within(never, Duration.ZERO, "joining"))
        .isInstanceOf(TimeoutException.class);
    assertThatThrownBy(() -> Await.response(never, Duration.ZERO, "joining"))
        .isInstanceOf(IOException.class)
        .hasMessage(
            "joining: no answer within 0 s; the operation may still complete, see mirrorctl nodes");
    assertThat(never).isNotDone();
  }

  @Test
  void startedWorkGivesItsResultOrItsOwnException() throws IOException {
    var cause = new InterruptedIOException();

    assertThat(Await.join(Await.start(Runnable::run, () -> 7))).isEqualTo(7);
    assertThatThrownBy(() ->
            Await.join(
                Await.start(
                    Runnable::run,
                    () -> {
                      throw cause;
                    })))
        .isSameAs(cause);
    assertThatThrownBy(() -> Await.join(failedFuture(new UncheckedIOException(cause))))
        .isSameAs(cause);
    assertThatThrownBy(() -> Await.join(failedFuture(new IllegalStateException())))
        .isInstanceOf(CompletionException.class);
  }

  @Test
  void aFailedFutureCountsAsCompleted() throws InterruptedException {
    assertThat(Await.completesWithin(completedFuture(1), Duration.ZERO)).isTrue();
    assertThat(Await.completesWithin(failedFuture(new IOException()), Duration.ZERO)).isTrue();
    assertThat(Await.completesWithin(never, Duration.ZERO)).isFalse();
  }
}
