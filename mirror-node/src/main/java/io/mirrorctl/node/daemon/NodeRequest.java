package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.core.env.Api;
import java.util.List;

/**
 * A request that a client sends to a node over the node's control socket. A request is encoded as
 * one line of JSON whose {@code do} key names the request. Disks are named by absolute paths or
 * URLs.
 *
 * <p>Each record declares everything about its request: the wire name ({@link JsonTypeName}), the
 * type of the response, and whether it is a {@link Query} or {@link Previewable}. Because this
 * interface is sealed, Jackson discovers the records automatically.
 *
 * <p>The records are declared in one interface for each subject. This interface inherits them, so
 * callers write {@code NodeRequest.Stop} whatever the subject. {@link Assemble} is declared here
 * because its binary name is API.
 *
 * @param <A> the type of the node's response
 */
@JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "do")
public sealed interface NodeRequest<A>
    extends ArrayRequests,
        MemberRequests,
        LayoutRequests,
        IntegrityRequests,
        PoolRequests,
        ClusterRequests,
        ClientRequests,
        IscsiRequests,
        MonitoringRequests
    permits NodeRequest.Query,
        NodeRequest.Previewable,
        NodeRequest.Assemble,
        VolumeProvisioning,
        VolumeReplication,
        ArrayRequests.Scan,
        ArrayRequests.Remember,
        ArrayRequests.Forget,
        ArrayRequests.Stop,
        MemberRequests.Confirm,
        MemberRequests.Fail,
        IntegrityRequests.Scrub,
        IntegrityRequests.Repair,
        IntegrityRequests.Check,
        IntegrityRequests.ConvertChecksums,
        IntegrityRequests.Damage,
        IntegrityRequests.Sync,
        PoolRequests.CheckSnapshots,
        ClusterRequests.Regroup,
        ClusterRequests.RequireFencing,
        ClusterRequests.Unreachable,
        ClusterRequests.SetQuorumOwner,
        ClusterRequests.Leave,
        ClientRequests.AddClient,
        ClientRequests.RenewClient,
        ClientRequests.RevokeClient,
        IscsiRequests.ChangeTarget,
        IscsiRequests.ChapSecret,
        IscsiRequests.Failover,
        IscsiRequests.Failback,
        IscsiRequests.Prefer,
        IscsiRequests.RenewLun,
        IscsiRequests.ForgetHead {

  /**
   * A request that changes nothing. {@code mirrorctl why} never lists a query among the running
   * commands, even if the query is waiting.
   */
  sealed interface Query<A> extends NodeRequest<A>
      permits DryRun,
          ArrayRequests.Autostart,
          ArrayRequests.Placement,
          ArrayRequests.Holders,
          ArrayRequests.Detail,
          ArrayRequests.Status,
          ArrayRequests.Wait,
          IntegrityRequests.VerifiesReads,
          PoolRequests.Pools,
          PoolRequests.CurrentPools,
          PoolRequests.Schedules,
          PoolRequests.Replications,
          PoolRequests.Snapshots,
          PoolRequests.Snapshot,
          PoolRequests.Locate,
          VolumeProvisioning.Find,
          VolumeProvisioning.Capacity,
          VolumeProvisioning.ListSnapshots,
          ClusterRequests.Discover,
          ClusterRequests.DiskNames,
          ClusterRequests.Members,
          ClusterRequests.AwayNodes,
          ClusterRequests.OkToStop,
          ClusterRequests.PodHolders,
          ClusterRequests.Fencing,
          ClusterRequests.OptedOutOfFencing,
          ClusterRequests.Quorum,
          ClusterRequests.Locks,
          ClientRequests.Clients,
          ClientRequests.ServerAuthorities,
          IscsiRequests.Targets,
          IscsiRequests.Heads,
          MonitoringRequests.Monitor,
          MonitoringRequests.Config,
          MonitoringRequests.Why,
          MonitoringRequests.NbdAddresses,
          MonitoringRequests.Problems,
          MonitoringRequests.Alerts,
          MonitoringRequests.Risks,
          MonitoringRequests.DiskIo,
          MonitoringRequests.InsecureProtocols,
          MonitoringRequests.Traffic,
          MonitoringRequests.MountedFileSystems,
          MonitoringRequests.Versions {}

  /** A change that supports a {@link DryRun}. */
  sealed interface Previewable<A> extends NodeRequest<A>
      permits OfVolumes,
          MemberRequests.Add,
          MemberRequests.Remove,
          MemberRequests.ReAdd,
          MemberRequests.Replace,
          MemberRequests.FinishReplace,
          LayoutRequests.Grow,
          LayoutRequests.ChangeBitmap,
          LayoutRequests.ChangeLogicalBlocks,
          LayoutRequests.ChangeSectorSize,
          IntegrityRequests.ChangeChecksums,
          ClusterRequests.Eject {}

  /** Admits the requests about volumes, which have files of their own, to this family. */
  sealed interface OfVolumes<A> extends Previewable<A>
      permits SnapshotChange, VolumeChange, VolumeCopy, VolumeRollback {}

  /** Starts an array. */
  @Api
  @JsonTypeName("assemble")
  record Assemble(
      String array,
      List<String> disks,
      boolean run,
      boolean readOnly,
      boolean force,
      boolean coherent)
      implements NodeRequest<ArrayDetail> {
    public Assemble {
      ArrayNameValidator.check(array);
      disks = List.copyOf(disks);
      checkArgument(!disks.isEmpty(), "no disks to assemble %s from", array);
      disks.forEach(RequestArguments::checkDisk);
    }

    /** Returns a request with all options off. */
    public static Assemble of(String array, List<String> disks) {
      return new Assemble(array, disks, false, false, false, false);
    }

    /** Returns a copy that sets whether the array starts even if members are missing. */
    public Assemble withRun(boolean value) {
      return new Assemble(array, disks, value, readOnly, force, coherent);
    }

    /**
     * Returns a copy with the given read-only setting. If the array is assembled read-only, nothing
     * is written to the disks.
     */
    public Assemble withReadOnly(boolean value) {
      return new Assemble(array, disks, run, value, force, coherent);
    }

    /**
     * Returns a copy with the given force option, which overrides the safety checks of the
     * assembly.
     */
    public Assemble withForce(boolean value) {
      return new Assemble(array, disks, run, readOnly, value, coherent);
    }

    /**
     * Returns a copy that sets whether overlapping requests from different nodes are serialized.
     */
    public Assemble withCoherent(boolean value) {
      return new Assemble(array, disks, run, readOnly, force, value);
    }
  }

  /**
   * Checks whether a change would be refused, without changing anything. The response describes
   * what the change would do.
   *
   * @param change a {@link Previewable} request
   */
  @JsonTypeName("dry-run")
  record DryRun(NodeRequest<?> change) implements Query<Outcome> {
    public DryRun {
      requireNonNull(change, "no change given");
      checkArgument(
          change instanceof Previewable,
          "a dry run is supported only for changes to disks, the size or the cluster");
    }
  }

  /** A response without content, encoded as an empty list. */
  @JsonFormat(shape = JsonFormat.Shape.ARRAY)
  record Nothing() {}

  /** A human-readable description of what was done. */
  record Outcome(String text) {}
}
