package io.mirrorctl.node.daemon.iscsi;

import io.mirrorctl.core.format.NoteArea;
import io.mirrorctl.node.cluster.ClusterSeat;
import io.mirrorctl.node.daemon.arrays.NodeArray;
import io.mirrorctl.node.daemon.arrays.NodeArrays;
import io.mirrorctl.node.targets.LunCard;
import io.mirrorctl.node.targets.LunCards;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.UUID;

/** Cards as notes on the disks of the arrays that this node has in use. */
record DiskCards(String node, NodeArrays arrays, Optional<ClusterSeat> seat) implements LunCards {
  private static final System.Logger LOG = System.getLogger(DiskCards.class.getName());

  @Override
  public String owner() throws IOException {
    return seat.isEmpty()
        ? "node " + node
        : "cluster %s %s".formatted(seat.get().cluster(), seat.get().node().ensemble());
  }

  @Override
  public Optional<Place> of(UUID array) {
    return arrays.find(array).findFirst().map(Disks::new);
  }

  /** The disks of an array that is in use, or about to be. */
  record Disks(NodeArray array) implements Place {

    @Override
    public Kept read() throws IOException {
      Optional<NoteArea.Note> note = array.mirror().note().read();
      if (note.isEmpty()) {
        return new Kept(0, Optional.empty());
      }
      String text = note.get().text();
      return new Kept(
          note.get().number(),
          text.isEmpty() ? Optional.empty() : Optional.of(LunCard.decode(text)));
    }

    @Override
    public long write(Optional<LunCard> card) throws IOException {
      if (array.request().readOnly()) {
        return 0;
      }
      long number = array.mirror().note().write(card.map(LunCard::encode).orElse(""));
      if (number == 0 && card.isPresent()) {
        LOG.log(
            Level.WARNING,
            "{0}: its disks have no room for what initiators reserve, which this node alone knows",
            array.name());
      }
      return number;
    }
  }
}
