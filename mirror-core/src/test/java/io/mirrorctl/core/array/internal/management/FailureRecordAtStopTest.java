package io.mirrorctl.core.array.internal.management;

import static com.google.common.util.concurrent.Uninterruptibles.awaitUninterruptibly;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ReAddRig;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskFailureRecordStore;
import java.io.IOException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

/** Tests that a stopped array leaves the failure record to its next start. */
class FailureRecordAtStopTest {
  @Test
  void anUpdateThatBeganBeforeTheStopDoesNotChangeTheRecordAfterIt() throws IOException {
    var record = new ReAddRig();
    var stopped = new CountDownLatch(1);
    var begun = new AtomicInteger();
    var ended = new AtomicInteger();
    Thread stopper = Thread.currentThread();
    DiskFailureRecordStore delayed =
        change -> {
          if (Thread.currentThread().equals(stopper)) {
            return record.update(change);
          }
          begun.incrementAndGet();
          awaitUninterruptibly(stopped);
          DiskFailureRecord result = record.update(change);
          ended.incrementAndGet();
          return result;
        };

    try (LocalMirror mirror = ArrayRig.assemble(ArrayRig.newDisks(2))) {
      mirror.array().reAdd().start(delayed, record, true);
      await().atMost(TestTimeout.AFTER).until(() -> begun.get() > 0);
    } finally {
      stopped.countDown();
    }

    await().atMost(TestTimeout.AFTER).until(() -> ended.get() == begun.get());
    assertThat(record.update(stored -> stored)).isEqualTo(DiskFailureRecord.EMPTY);
  }
}
