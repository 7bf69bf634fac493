package io.mirrorctl.iscsi;

import com.google.common.base.Ascii;
import com.google.common.net.InetAddresses;
import io.mirrorctl.iscsi.IscsiTargetLookup.Offer;
import io.mirrorctl.iscsi.IscsiTargetLookup.PortalAddress;
import io.mirrorctl.iscsi.TextKeyValueCodec.TextInput;
import io.mirrorctl.iscsi.TextKeyValueCodec.TextOutput;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.Optional;

/**
 * The handler for the text requests of one connection after its login. A text request lists the
 * targets, or changes the amount of data that the initiator accepts per PDU.
 *
 * <p>Threading: used by one thread.
 */
final class TextRequestHandler {
  private final IscsiTargetLookup targets;
  private final LoginParameters agreed;
  private final InetSocketAddress reached;

  private int segmentToInitiator;
  private int tag = PduConstants.NO_TAG;
  private TextInput input = new TextInput();
  private TextOutput output = new TextOutput();

  /**
   * The content of a text response.
   *
   * @param isFinal the F bit
   * @param continues the C bit
   * @param tag the target transfer tag
   * @param text the data, without padding
   */
  record TextAnswer(boolean isFinal, boolean continues, int tag, ByteBuffer text) {}

  /**
   * Creates the handler after a login.
   *
   * @param reached the local address of the connection
   */
  TextRequestHandler(IscsiTargetLookup targets, LoginParameters agreed, InetSocketAddress reached) {
    this.targets = targets;
    this.agreed = agreed;
    this.reached = reached;
    this.segmentToInitiator = agreed.segmentToInitiator();
  }

  /**
   * Returns the maximum number of data bytes that the initiator accepts in one PDU. If a text
   * request changes the limit, the new value already applies to the response to that request.
   */
  int segmentToInitiator() {
    return segmentToInitiator;
  }

  /**
   * Returns the response to a request.
   *
   * @param tag the target transfer tag of the request
   * @throws TextInput.Malformed if the request must be rejected; any partial exchange is discarded
   */
  TextAnswer answer(boolean isFinal, boolean continues, int tag, ByteBuffer text)
      throws TextInput.Malformed {
    if (tag == PduConstants.NO_TAG) { // This starts a new exchange and discards any previous one.
      input = new TextInput();
      output = new TextOutput();
    } else if (tag != this.tag) {
      throw new TextInput.Malformed(
          "no text exchange is in progress with target transfer tag " + tag);
    }
    this.tag = PduConstants.NO_TAG;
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
      case IscsiOperationalParameters.SEGMENT ->
          segmentToInitiator = IscsiOperationalParameters.segment(value);
      default -> output.put(key, IscsiOperationalParameters.early(key, value));
    }
  }

  /**
   * Lists the targets. A discovery session may request all targets or a single target. A normal
   * session can list only its own target, and requests it with the target's name or an empty name.
   */
  private void sendTargets(String which) {
    boolean all = which.equals("All");
    if (all && !agreed.isDiscovery()) {
      output.put("SendTargets", IscsiOperationalParameters.REJECT);
      return;
    }
    String name = which.isEmpty() ? agreed.target().orElse("") : Ascii.toLowerCase(which);
    targets.offersFor(agreed.initiator().name()).stream()
        .filter(offer -> all || offer.target().equals(name))
        .filter(offer -> agreed.isDiscovery() || agreed.target().equals(Optional.of(name)))
        .forEach(this::writeTarget);
  }

  private void writeTarget(Offer offer) {
    output.put("TargetName", offer.target());
    for (PortalAddress portal : offer.portals()) {
      output.put("TargetAddress", "%s,%d".formatted(address(portal), portal.group()));
    }
  }

  private String address(PortalAddress portal) {
    if (!portal.address().startsWith(":")) {
      return portal.address();
    }
    // Remove the zone after the percent sign, which names a local interface and is meaningless to
    // other hosts.
    String host = InetAddresses.toUriString(reached.getAddress()).replaceFirst("%[^]]*", "");
    return host + portal.address();
  }
}
