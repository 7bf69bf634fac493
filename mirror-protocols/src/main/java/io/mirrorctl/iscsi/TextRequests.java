package io.mirrorctl.iscsi;

import com.google.common.base.Ascii;
import com.google.common.net.InetAddresses;
import io.mirrorctl.iscsi.Targets.Offer;
import io.mirrorctl.iscsi.Targets.PortalAddress;
import io.mirrorctl.iscsi.TextValues.TextInput;
import io.mirrorctl.iscsi.TextValues.TextOutput;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.Optional;

/**
 * Text requests of one connection after its login: what targets there are, and how much data the
 * initiator takes from now on.
 *
 * <p>Threading: one thread.
 */
final class TextRequests {
  private final Targets targets;
  private final Agreed agreed;
  private final InetSocketAddress reached;

  private int segmentToInitiator;
  private int tag = Pdu.NO_TAG;
  private TextInput input = new TextInput();
  private TextOutput output = new TextOutput();

  /**
   * What a response is to say.
   *
   * @param isFinal the F bit
   * @param continues the C bit
   * @param tag target transfer tag
   * @param text its data without padding
   */
  record TextAnswer(boolean isFinal, boolean continues, int tag, ByteBuffer text) {}

  /**
   * Begins after a login.
   *
   * @param reached our end of the connection
   */
  TextRequests(Targets targets, Agreed agreed, InetSocketAddress reached) {
    this.targets = targets;
    this.agreed = agreed;
    this.reached = reached;
    this.segmentToInitiator = agreed.segmentToInitiator();
  }

  /** Bytes of data that the initiator takes in one PDU, from the response on. */
  int segmentToInitiator() {
    return segmentToInitiator;
  }

  /**
   * Answers a request.
   *
   * @param tag its target transfer tag
   * @throws TextInput.Malformed if there is no answer but Reject; what was begun is forgotten
   */
  TextAnswer answer(boolean isFinal, boolean continues, int tag, ByteBuffer text)
      throws TextInput.Malformed {
    if (tag == Pdu.NO_TAG) { // begins anew, whatever there was
      input = new TextInput();
      output = new TextOutput();
    } else if (tag != this.tag) {
      throw new TextInput.Malformed("no text has tag " + tag);
    }
    this.tag = Pdu.NO_TAG;
    if (output.isEmpty()) {
      Optional<Map<String, String>> keys = input.add(text, continues);
      for (var pair : keys.orElse(Map.of()).entrySet()) {
        take(pair.getKey(), pair.getValue());
      }
    } else if (text.hasRemaining() || continues) {
      throw new TextInput.Malformed("the initiator sent text before the response was complete");
    }
    ByteBuffer next = output.next(segmentToInitiator);
    boolean more = !output.isEmpty();
    boolean ends = isFinal && !continues && !more;
    if (!ends) {
      this.tag = 1;
    }
    return new TextAnswer(ends, more, this.tag, next);
  }

  private void take(String key, String value) throws TextInput.Malformed {
    switch (key) {
      case "SendTargets" -> sendTargets(value);
      case OperationalKeys.SEGMENT -> segmentToInitiator = OperationalKeys.segment(value);
      default -> output.put(key, OperationalKeys.early(key, value));
    }
  }

  /**
   * Lists targets: all, or one, in a discovery session. Any other session gets only its own target,
   * which an empty name also selects.
   */
  private void sendTargets(String which) {
    boolean all = which.equals("All");
    if (all && !agreed.isDiscovery()) {
      output.put("SendTargets", OperationalKeys.REJECT);
      return;
    }
    String name = which.isEmpty() ? agreed.target().orElse("") : Ascii.toLowerCase(which);
    targets.offersFor(agreed.initiator().name()).stream()
        .filter(offer -> all || offer.target().equals(name))
        .filter(offer -> agreed.isDiscovery() || agreed.target().equals(Optional.of(name)))
        .forEach(this::tell);
  }

  private void tell(Offer offer) {
    output.put("TargetName", offer.target());
    for (PortalAddress portal : offer.portals()) {
      output.put("TargetAddress", "%s,%d".formatted(address(portal), portal.group()));
    }
  }

  private String address(PortalAddress portal) {
    if (!portal.address().startsWith(":")) {
      return portal.address();
    }
    // after a percent sign is the name of our interface, which means nothing to others
    String host = InetAddresses.toUriString(reached.getAddress()).replaceFirst("%[^]]*", "");
    return host + portal.address();
  }
}
