package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.message.MessageCodec.DecodeResult;
import io.mirrorctl.dlm.store.Bytes;
import java.util.Arrays;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the decoding of messages from other nodes, which may run any version. */
class ClusterMessageFuzzTest {
  @TestFactory
  Stream<DynamicTest> whateverOthersSayHasAnAnswer() {
    return FuzzTests.of(ClusterMessageFuzzTest.class);
  }

  /**
   * Verifies that a decoded message is encoded to the same bytes. For other input, the decoder must
   * still determine which node to respond to and whether a response is allowed.
   */
  static void message(byte[] input) {
    byte[] bytes = Arrays.copyOf(input, MessageCodec.BYTES);
    switch (MessageCodec.decode(Bytes.of(bytes))) {
      case DecodeResult.Valid(var envelope) -> {
        assertThat(MessageCodec.encode(envelope)).isEqualTo(Bytes.of(bytes));
        assertThat(envelope.message() instanceof ClusterMessage.Fact).isEqualTo(bytes[1] < 0);
      }
      case DecodeResult.Unreadable(int sender, _, boolean fact, var reason) -> {
        assertThat(reason).isNotBlank();
        assertThat(sender).isEqualTo((bytes[2] & 0xFF) | (bytes[3] & 0xFF) << 8);
        assertThat(fact).isEqualTo(bytes[1] < 0);
      }
      case DecodeResult.None() -> assertThat(bytes).containsOnly(0);
    }
  }

  /**
   * Verifies that every note decodes to a response, and that only a real acceptance counts as one.
   */
  static void answer(byte[] input) {
    Bytes note = Bytes.of(Arrays.copyOf(input, Math.min(input.length, LockRequest.NOTE_BYTES)));
    Answer answer = Answer.decode(note);
    assertThat(answer instanceof Answer.Accepted).isEqualTo(note.size() == 0);
    if (answer instanceof Answer.Lost) {
      assertThat(Answer.encode(answer)).isEqualTo(note);
    }
    assertThat(Answer.decode(Answer.encode(answer))).isEqualTo(answer);
  }

  static void tokenBlock(byte[] input) {
    var block = new ValueBlock(Bytes.of(Arrays.copyOf(input, ValueBlock.BYTES)), true);
    try {
      TokenLockValueBlock token = TokenLockValueBlock.decode(block);
      assertThat(TokenLockValueBlock.decode(new ValueBlock(token.encode(), true))).isEqualTo(token);
      assertThat(TokenLockValueBlock.decode(new ValueBlock(block.content(), false)).interrupted())
          .isTrue();
    } catch (IllegalArgumentException e) {
      assertThat(e).hasMessageContaining("version");
    }
  }
}
