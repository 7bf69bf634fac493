package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.dlm.message.Answer;
import io.mirrorctl.dlm.message.Bits256;
import io.mirrorctl.dlm.message.ClusterMessage;
import io.mirrorctl.dlm.message.Envelope;
import io.mirrorctl.dlm.store.Bytes;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalInt;
import org.junit.jupiter.api.Test;

class ArrayMessageHandlerTest {
  private final List<String> calls = new ArrayList<>();
  private final ArrayMessageHandlers handler = new ArrayMessageHandlers(array(), Runnable::run);

  /** Returns an array stub that accepts every request. */
  private ArrayControl array() {
    return (ArrayControl)
        Proxy.newProxyInstance(
            ArrayControl.class.getClassLoader(),
            new Class<?>[] {ArrayControl.class},
            (_, method, _) -> {
              calls.add(method.getName());
              return method.getReturnType() == OptionalInt.class ? OptionalInt.empty() : null;
            });
  }

  private void deliver(int sender, int sequence, ClusterMessage message) {
    assertThat(handler.receive(new Envelope(sender, sequence, message))).isCompleted();
  }

  @Test
  void onlyTheProposalOfADepartedNodeIsWithdrawn() {
    deliver(1, 1, new ClusterMessage.BitmapResize(2048, 128));
    deliver(2, 2, new ClusterMessage.Remove(3));
    handler.forget(1);
    assertThat(calls).doesNotContain("withdraw");
    handler.forget(2);
    assertThat(calls).endsWith("withdraw");
  }

  /** Otherwise no member could become in sync until this node has left, however long that takes. */
  @Test
  void aClosedArrayReportsPossiblyMissedWritesUntilTheNextMetadataUpdate() {
    var hold = new ClusterMessage.Hold(ClusterMessage.Change.OTHER, 8, Bits256.NONE);
    handler.close();
    for (int again = 0; again < 2; again++) {
      assertThat(handler.receive(new Envelope(1, 1, hold)))
          .isCompletedWithValue(Answer.Lost.UNKNOWN);
    }
    deliver(1, 2, new ClusterMessage.MetadataUpdated(8, 0));
    assertThat(handler.receive(new Envelope(1, 3, hold)))
        .isCompletedWithValue(new Answer.Accepted());
  }

  @Test
  void anArrayRejectsApplicationMessages() {
    var message = new ClusterMessage.Application(Bytes.utf8("order 7"));
    assertThat(handler.receive(new Envelope(1, 1, message)))
        .isCompletedWithValue(Answer.refused("this lockspace is an array's"));
    assertThat(calls).isEmpty();
  }
}
