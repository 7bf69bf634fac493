package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.message.Answer;
import io.mirrorctl.dlm.message.ClusterMessage.Cut;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class LostConnectionHandlerTest {
  private static final LostSession SESSION = new LostSession(new UUID(1, 2), new UUID(3, 4), 5);

  private final List<LostSession> cut = new ArrayList<>();

  private DiskServerSessionRecovery sessions(boolean isLost) {
    return new DiskServerSessionRecovery() {
      @Override
      public Optional<LostSession> lostSession() {
        return Optional.of(SESSION).filter(_ -> isLost);
      }

      @Override
      public void terminate(LostSession session) {
        cut.add(session);
      }

      @Override
      public boolean abandon(LostSession session) {
        throw new AssertionError("the node that answers abandons nothing");
      }
    };
  }

  /** Returns the response when another node has lost member 1 and this node has lost member 0. */
  private Answer answer(Set<Integer> inSync) {
    var array =
        (ArrayControl)
            Proxy.newProxyInstance(
                ArrayControl.class.getClassLoader(),
                new Class<?>[] {ArrayControl.class},
                (_, method, args) ->
                    switch (method.getName()) {
                      case "receiving" -> Set.of(0, 1);
                      case "sessions" -> Optional.of(sessions(args[0].equals(0)));
                      case "canDoWithout" -> !((Set<?>) args[0]).containsAll(inSync);
                      case "isSilent" -> false;
                      case "probe" -> null;
                      default -> throw new AssertionError(method);
                    });
    return LostConnectionHandler.answer(
        new Cut(1, SESSION), array, new DiskPathFailureCheck(PathPolicy.LEAVE, Env.system()));
  }

  @Test
  void aNodeThatReachesAllDataHasTheSessionTerminated() {
    var _ = answer(Set.of(0, 1));

    assertThat(cut).containsExactly(SESSION);
  }

  @Test
  void aNodeThatReachesOnlyARebuildingDiskLetsTheOtherKeepTheArray() {
    assertThat(answer(Set.of(0))).isEqualTo(new Answer.Accepted());
    assertThat(cut).isEmpty();
  }
}
