package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.message.BroadcastProtocolLocks.ResourceRequest;
import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import io.mirrorctl.dlm.message.ClusterMessage.Remove;
import io.mirrorctl.dlm.store.Bytes;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/**
 * Tests a member that follows the lock modes of the exchange but sends content that this
 * implementation never would.
 */
class ForeignMemberTest {
  private final InMemoryChannelTestCluster world = new InMemoryChannelTestCluster(1);
  private final ChannelTestCluster.Node sender = world.joined();
  private final InMemoryExchangeLocks.Member foreign =
      world.locks.join(world.simulation.node("foreign"), 7);

  /** Joins the exchange and responds to the next message with the given note. */
  private void answer(Bytes note) {
    var _ =
        foreign
            .run(List.of(ResourceRequest.of(PerReceiverAckExchange.ack(7), LockMode.CR)))
            .thenCompose(_ -> later())
            .thenCompose(_ ->
                foreign.run(
                    List.of(
                        ResourceRequest.of(PerReceiverAckExchange.ack(7), LockMode.NL).noting(note),
                        ResourceRequest.of(PerReceiverAckExchange.ack(7), LockMode.CR)
                            .noting(note))));
    world.simulation.run(Duration.ofMillis(500));
  }

  private CompletableFuture<Void> later() {
    var later = new CompletableFuture<Void>();
    world.simulation.after(Duration.ofSeconds(1), () -> later.complete(null));
    return later;
  }

  /** R14: when a fact is rejected, its sender keeps waiting. */
  @Test
  void aMemberThatRejectsAFactIsReportedAndTheSenderWaitsForItsRemoval() {
    answer(new SequencedAcknowledgement(1, new Answer.Refused("cannot grow")).encode());
    var sent = sender.channel.send(new ChangeCapacity(9)).outcome();
    world.simulation.run(Duration.ofSeconds(5));
    assertThat(sent).isNotDone();
    assertThat(sender.ejected).containsExactly(7);

    world.locks.purge(7);

    assertThat(world.awaitResult(sent)).isEqualTo(new Delivery.Delivered(DiskFailureReport.NONE));
  }

  @Test
  void aResponseToAnotherMessageIsIgnored() {
    answer(new SequencedAcknowledgement(0, new Answer.Accepted()).encode());
    var sent = sender.channel.send(new ChangeCapacity(9)).outcome();

    world.simulation.run(Duration.ofSeconds(5));

    assertThat(sent).isNotDone();
    assertThat(world.mode(sender.slot, PerReceiverAckExchange.ack(7))).isEqualTo("NL->EX");
    world.locks.purge(7);
    assertThat(world.awaitResult(sent)).isInstanceOf(Delivery.Delivered.class);
  }

  @Test
  void aNoteThatIsNotAResponseIsIgnored() {
    answer(Bytes.utf8("hm"));
    var sent = sender.channel.send(new Remove(1)).outcome();

    world.simulation.run(Duration.ofSeconds(5));

    assertThat(sent).isNotDone();
    world.locks.purge(7);
    assertThat(world.awaitResult(sent)).isInstanceOf(Delivery.Delivered.class);
  }

  /** R14. */
  @Test
  void aProposalFromANewerVersionIsRejectedAndAFactHaltsTheReceiver() {
    byte[] unknown = new byte[MessageCodec.BYTES];
    unknown[MessageCodec.VERSION_OFFSET] = 9;
    unknown[MessageCodec.KIND_OFFSET] = 0x01;
    unknown[MessageCodec.SENDER_OFFSET] = 7;
    unknown[MessageCodec.SEQUENCE_OFFSET] = 1;
    assertThat(sendRaw(unknown)).isEqualTo(new Answer.Refused("message version 9, not 1"));

    unknown[MessageCodec.KIND_OFFSET] = (byte) 0xFF;
    unknown[MessageCodec.SEQUENCE_OFFSET] = 2;
    var _ = raw(unknown);
    world.simulation.run(Duration.ofSeconds(1));
    assertThat(sender.halts).singleElement().asString().contains("version 9", "slot 7");
  }

  private Answer sendRaw(byte[] message) {
    Bytes note = world.awaitResult(raw(message));
    assertThat(SequencedAcknowledgement.isReplyTo(message[MessageCodec.SEQUENCE_OFFSET], note))
        .isTrue();
    world.awaitResult(
        foreign.run(List.of(ResourceRequest.of(sender.channel.ownAck(), LockMode.NL))));
    return SequencedAcknowledgement.answer(note);
  }

  private CompletableFuture<Bytes> raw(byte[] message) {
    return foreign
        .run(
            List.of(
                ResourceRequest.message(LockMode.EX),
                new ResourceRequest(
                    BroadcastProtocolLocks.MESSAGE,
                    LockRequest.to(LockMode.NL).writing(Bytes.of(message))),
                ResourceRequest.of(sender.channel.ownAck(), LockMode.EX)))
        .thenApply(ran -> ran.grants().getLast().notes().get(sender.slot));
  }
}
