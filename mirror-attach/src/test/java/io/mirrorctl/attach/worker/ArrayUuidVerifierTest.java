package io.mirrorctl.attach.worker;

import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.format.MdUuid;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class ArrayUuidVerifierTest {
  private static final String ONE = "mirrorctl array vol, UUID " + MdUuid.format(new UUID(1, 2));

  @Test
  void onlyTheFirstArrayIsAcceptedRegardlessOfItsName() throws Exception {
    var array = new ArrayUuidVerifier();
    array.check("mirrorctl array vol"); // A node of an earlier release sends this description.
    array.check(ONE);
    array.check(ONE.replace("vol", "other"));
    assertThatCode(() -> array.check("mirrorctl array vol")).doesNotThrowAnyException();
    assertThatThrownBy(() -> array.check(ONE.replace("2,", "3,").replace("00000002", "00000003")))
        .hasMessageContaining("the node now serves a different array under this name")
        .hasMessageContaining(MdUuid.format(new UUID(1, 3)));
  }
}
