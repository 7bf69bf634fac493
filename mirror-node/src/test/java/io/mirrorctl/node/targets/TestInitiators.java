package io.mirrorctl.node.targets;

import io.mirrorctl.iscsi.TestChap;
import java.util.Optional;

/** Requests that allow initiators with the credentials of {@link TestChap}. */
public final class TestInitiators {
  private TestInitiators() {}

  /** Allows one initiator. */
  public static TargetChangeRequest.Allow allow(String target, String initiator) {
    var chap = new TargetRecord.ChapCredential(TestChap.USER, TestChap.secretFile().toString());
    return new TargetChangeRequest.Allow(target, initiator, Optional.of(chap), Optional.empty());
  }

  /** Allows every initiator that knows the secret. */
  public static TargetChangeRequest.Allow allowAny(String target) {
    return allow(target, TargetChangeRequest.ANY);
  }
}
