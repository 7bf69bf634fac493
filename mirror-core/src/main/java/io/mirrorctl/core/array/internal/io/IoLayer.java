package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.MemberLayer;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.MembershipLayer;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/**
 * The components that order requests and write to the members.
 *
 * <p>The io layer is created in three steps, because the rest of it needs objects that higher
 * layers build from these components. {@link Reads} needs the bitmap, and {@link Clients} needs the
 * {@link Hooks} of the checksums.
 */
public record IoLayer(
    RangeLock rangeLock,
    SuspendedWriteRanges suspended,
    MemberWriteDispatcher writes,
    ArrayIoHalter halter) {

  public static IoLayer create(ArrayContext context, MembershipLayer membership) {
    Env env = context.env();
    MemberIoQuiesceGate gate = membership.gate();
    var suspended = new SuspendedWriteRanges(context.cluster().isShared(), env.ticker());
    var writes =
        new MemberWriteDispatcher(
            new MirroredWriteOperation.Context(membership.members(), gate, suspended, env),
            context.events());
    return new IoLayer(new RangeLock(), suspended, writes, new ArrayIoHalter(gate, suspended));
  }

  /** The components that select a member for a read and handle read errors. */
  public record Reads(
      ReadBalancingStrategy policy,
      ReadMemberSelector selector,
      ReadRepair repair,
      BadBlockRepair badBlocks) {

    public static Reads create(
        ArrayContext context,
        MemberLayer member,
        MembershipLayer membership,
        IoLayer io,
        WriteIntentBitmap bitmap) {
      MemberSetManager members = membership.members();
      ReadBalancingStrategy policy = ReadBalancingStrategy.of(context.options().readPolicy());
      var selector = new ReadMemberSelector(policy, members, io.rangeLock(), bitmap);
      var repair =
          new ReadRepair(
              context.options(),
              member.maxSectorSize(),
              members,
              membership.gate(),
              io.rangeLock(),
              io.writes(),
              bitmap,
              context.events(),
              context.cluster());
      return new Reads(
          policy, selector, repair, new BadBlockRepair(members, membership.gate(), repair));
    }
  }

  /**
   * The interfaces through which the checksums take part in client requests.
   *
   * @param onWritten called when all members have the data of a write
   */
  public record Hooks(
      DataIntegrityHook integrity,
      ReadIntegrityHook readIntegrity,
      ClientIoResyncHook resync,
      ReadDataVerifier readVerifier,
      IdenticalCopyProof identicalCopies,
      AllocationMapReader extents,
      Consumer<SectorRange> onWritten) {}

  /** The paths that client requests take. */
  public record Clients(
      ArrayIoPath ioPath, SectorAlignmentAdapter aligned, AsyncArrayIoPath asyncIoPath) {

    public static Clients create(
        ArrayContext context,
        MemberLayer member,
        MembershipLayer membership,
        IoLayer io,
        WriteIntentBitmap bitmap,
        Reads reads,
        Hooks hooks) {
      var writeState =
          new BitmapTrackedWrite.SharedState(
              new AtomicLong(),
              membership.resyncCoordinator()::wake,
              new WriteFailureThrottle(context.events(), io.writes(), context.env()),
              hooks.onWritten());
      var ioPath =
          new ArrayIoPath(
              membership.members(),
              membership.gate(),
              io.rangeLock(),
              io.writes(),
              bitmap,
              member.maxSectorSize(),
              writeState,
              reads.selector(),
              new LocalMemberReader(
                  membership.members(),
                  membership.gate(),
                  reads.selector(),
                  reads.repair(),
                  hooks.readIntegrity(),
                  hooks.identicalCopies()),
              reads.repair(),
              hooks.integrity(),
              hooks.readIntegrity(),
              hooks.resync(),
              hooks.readVerifier(),
              hooks.extents());
      return new Clients(
          ioPath,
          new SectorAlignmentAdapter(io.rangeLock(), ioPath),
          new AsyncArrayIoPath(
              membership.members(),
              membership.gate(),
              io.rangeLock(),
              io.writes(),
              member.watchdog(),
              context.env(),
              ioPath,
              reads.selector()));
    }
  }
}
