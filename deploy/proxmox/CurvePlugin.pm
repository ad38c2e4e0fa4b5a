# The storage type `curve` of Proxmox VE (docs/guides/proxmox.md).
#
# It translates Proxmox's calls into `curve ... --json`. The project's key creates, deletes and
# publishes volumes, and the host's own key attaches what is published to the node. Its only state
# is a link to each device, because Proxmox asks for a disk's path before it activates the disk.
#
# Invariants: it steals only a volume that Proxmox has moved to this node. It admits two writers
# only during a migration. It forces nothing else. It touches only the disks of its project, and
# no snapshot that was taken by hand. Every call may block, but has a time limit.

package PVE::Storage::Custom::CurvePlugin;

use strict;
use warnings;

use Encode qw(encode);
use File::Basename qw(dirname);
use File::Path qw(make_path);
use IO::Select;
use IPC::Open3 qw(open3);
use JSON qw(decode_json);
use List::Util qw(any first min sum0);
use Symbol qw(gensym);
use Time::HiRes qw(CLOCK_MONOTONIC clock_gettime);

use PVE::Cluster;
use PVE::INotify;

use base qw(PVE::Storage::Plugin);

our $PROGRAM = '/usr/bin/curve';
our $PVE_FOLDER = '/etc/pve';
our $LINK_FOLDER = '/run/curve-proxmox';
our $CALL_SECONDS = 50;    # Proxmox ends a call that holds a storage's lock after 60 s.
our $STATUS_SECONDS = 10;  # One daemon polls all storages in turn.

my ($API_MIN, $API_MAX) = (12, 17);
my $DISK_NAME = qr/(vm|base)-([0-9]+)-[A-Za-z0-9._-]+/;
my $TEMPLATE_SNAPSHOT = 'base';
my $SNAPSHOT_PREFIX = 'pve-';    # Proxmox's names may begin with '_', or be 'base'.

push @PVE::Storage::Plugin::SHARED_STORAGE, 'curve';

# --- Running the command --------------------------------------------------------------------------

# Returns the command's standard output and standard error.
sub output_of {
    my ($seconds, @words) = @_;
    local $ENV{PATH} = '/usr/sbin:/usr/bin:/sbin:/bin';
    delete local @ENV{qw(IFS CDPATH ENV BASH_ENV)};
    my $deadline = clock_gettime(CLOCK_MONOTONIC) + $seconds;
    my ($in, $out, $err) = (gensym, gensym, gensym);
    die "Curve: $PROGRAM is missing. Install the package curve on this node.\n" if !-x $PROGRAM;
    my $pid = open3($in, $out, $err, $PROGRAM, @words);
    close $in;
    my %text = ($out => '', $err => '');
    my $pipes = IO::Select->new($out, $err);
    # Proxmox's signal handlers die too, and the command must not outlive the call.
    my $has_ended = eval {
        while ($pipes->count) {
            my $left = $deadline - clock_gettime(CLOCK_MONOTONIC);
            die "Curve: `curve @words[0, 1]` did not end within $seconds s. See: curve health\n"
                if $left <= 0;
            for my $pipe ($pipes->can_read($left)) {
                my $count = sysread($pipe, $text{$pipe}, 1 << 16, length $text{$pipe});
                $pipes->remove($pipe) if defined $count ? !$count : !$!{EINTR};
            }
        }
        1;
    };
    my $error = $@;
    kill 'KILL', $pid if !$has_ended;
    waitpid $pid, 0;
    die $error if !$has_ended;
    return @text{ $out, $err };
}

# Returns the command's JSON, or dies with Curve's cause and remedy. The options are `key` (a file;
# without it, the host's own key applies), `seconds`, `if_exists` (returns undef if not found), and
# `if_in_use` (the remedy of a conflict, in place of one with options that Proxmox does not have).
sub curve {
    my ($words, %option) = @_;
    my @key = $option{key} ? ('--secret', $option{key}) : ();
    my ($out, $err) = output_of($option{seconds} || $CALL_SECONDS, @$words, @key, '--json');
    my $answer = eval { decode_json($out) };
    if (ref $answer ne 'HASH') {
        my $cause = (split /\n/, $err)[-1] // 'It printed no error.';
        die "Curve: `curve @$words[0, 1]` ended without an answer. $cause\n";
    }
    my $error = $answer->{error} or return $answer;
    return undef if $option{if_exists} && $error->{kind} eq 'not_found';
    $error->{remedy} = $option{if_in_use} if $option{if_in_use} && $error->{kind} eq 'conflict';
    die encode('UTF-8', join(' ', 'Curve:', grep { $_ } @$error{qw(message remedy)})) . "\n";
}

sub key_file { return "$PVE_FOLDER/priv/storage/" . checked($_[0], 'storage id') . '.curve-key' }

sub as_project {
    my ($storeid, @words) = @_;
    return curve(\@words, key => key_file($storeid));
}

sub as_host { return curve([@_]) }

# --- Names ----------------------------------------------------------------------------------------

# Returns the text untainted. Nothing that passes can be taken for an option, or leave a folder.
sub checked {
    my ($text, $what) = @_;
    return $1 if ($text // '') =~ /\A([A-Za-z0-9_][A-Za-z0-9._@-]*)\z/;
    die "Curve: '" . ($text // '') . "' is no $what. Use letters, digits, '.', '_' and '-'.\n";
}

sub whole {
    my ($number) = @_;
    return $1 + 0 if ($number // '') =~ /\A([0-9]+)\z/;
    die "Curve: '" . ($number // '') . "' is no whole number.\n";
}

sub this_node { return checked(PVE::INotify::nodename(), 'node name') }

sub project_of {
    my ($storeid, $scfg) = @_;
    return checked($scfg->{'curve-project'} // $storeid, 'project name');
}

sub parse_volname {
    my ($class, $volname) = @_;
    my ($name, $kind, $vmid) = $volname =~ /\A($DISK_NAME)\z/
        or die "Curve: '$volname' is no disk name. Write it like vm-100-disk-0.\n";
    # As on LVM-thin, a linked clone's name has no template in it, because it can outlive that.
    return ('images', $name, $vmid, undef, undef, $kind eq 'base', 'raw');
}

sub is_template { return (__PACKAGE__->parse_volname($_[0]))[5] }

sub volume_name {
    my ($storeid, $scfg, $volname) = @_;
    return project_of($storeid, $scfg) . '.' . (__PACKAGE__->parse_volname($volname))[1];
}

# The volume or snapshot that has the content of a disk, of a disk's snapshot, or of a template.
sub content_name {
    my ($storeid, $scfg, $volname, $snapname) = @_;
    my $volume = volume_name($storeid, $scfg, $volname);
    if (length $snapname) {
        my $own = checked($snapname, 'snapshot name');    # Its argument taints a whole statement.
        return "$volume\@$SNAPSHOT_PREFIX$own";
    }
    return is_template($volname) ? "$volume\@$TEMPLATE_SNAPSHOT" : $volume;
}

sub link_of { return "$LINK_FOLDER/$_[0]" }

sub path {
    my ($class, $scfg, $volname, $storeid, $snapname) = @_;
    my ($type, undef, $vmid) = $class->parse_volname($volname);
    my $path = link_of(content_name($storeid, $scfg, $volname, $snapname));
    return wantarray ? ($path, $vmid, $type) : $path;
}

# --- The storage ----------------------------------------------------------------------------------

# Proxmox prints a warning with every command unless this is its own version.
sub api {
    my $host = PVE::Storage->can('APIVER') ? PVE::Storage->APIVER : $API_MAX;
    return $host >= $API_MIN ? min($host, $API_MAX) : $API_MAX;
}

sub type { return 'curve' }

sub plugindata {
    return {
        content => [{ images => 1, rootdir => 1 }, { images => 1 }],
        format => [{ raw => 1 }, 'raw'],
        'sensitive-properties' => { keyring => 1 },
    };
}

sub properties {
    return {
        'curve-project' => {
            description => "The Curve project that owns the disks. Default: the storage's id.",
            type => 'string',
        },
        'curve-pool' => {
            description => "The Curve pool of new disks. Default: the project's first pool.",
            type => 'string',
        },
    };
}

# The property `keyring` belongs to Proxmox, whose `pvesm` reads the file that it names.
sub options {
    my @optional = qw(curve-pool keyring nodes disable content bwlimit);
    return {
        'curve-project' => { optional => 1, fixed => 1 },
        map { $_ => { optional => 1 } } @optional,
    };
}

# Returns the free bytes of the storage's pool, from the answer of `curve project show`.
sub free_bytes {
    my ($scfg, $shown) = @_;
    my $project = $shown->{project};
    my $pool = $scfg->{'curve-pool'} // $project->{pools}[0] // 'default';
    die "Curve: project '$project->{name}' has no pool '$pool'. See: curve project show\n"
        if !exists $shown->{free_bytes}{$pool};
    return whole($shown->{free_bytes}{$pool} // 0);
}

# Replaces the storage's key, but only by one that works for its project and pool.
sub store_key {
    my ($storeid, $scfg, $key) = @_;
    die "Curve: the storage needs its project's key. Name the key's file with --keyring.\n"
        if !length $key;
    my $file = key_file($storeid);
    my $fresh = "$file.new";
    my $umask = umask 0077;
    my $is_stored = eval {
        make_path(dirname($file));
        open(my $handle, '>', $fresh) or die "Curve: $fresh cannot be created: $!\n";
        print {$handle} $key;
        close $handle or die "Curve: $fresh cannot be written: $!\n";
        my $project = project_of($storeid, $scfg);
        my $shown = curve([qw(project show)], key => $fresh);
        my $own = $shown->{project}{name};
        die "Curve: the key is of project '$own', not '$project'. Give --curve-project $own.\n"
            if $own ne $project;
        free_bytes($scfg, $shown);
        rename $fresh, $file or die "Curve: $file cannot be replaced: $!\n";
    };
    my $error = $@;
    umask $umask;
    unlink $fresh;
    die $error if !$is_stored;
}

sub on_add_hook {
    my ($class, $storeid, $scfg, %sensitive) = @_;
    my ($project, $storages) = (project_of($storeid, $scfg), PVE::Storage::config()->{ids});
    # Both storages would list each disk, and deleting it from one would delete it from the other.
    for my $id (grep { $_ ne $storeid && $storages->{$_}{type} eq 'curve' } keys %$storages) {
        die "Curve: storage '$id' has project '$project' already. Create another project.\n"
            if project_of($id, $storages->{$id}) eq $project;
    }
    store_key($storeid, $scfg, $sensitive{keyring});
    return;
}

# This hook of API 12 gets only the changed properties.
sub on_update_hook {
    my ($class, $storeid, $changes, %sensitive) = @_;
    my $scfg = { %{ PVE::Storage::config()->{ids}{$storeid} }, %$changes };
    if (exists $sensitive{keyring}) {
        store_key($storeid, $scfg, $sensitive{keyring});
    } elsif (exists $changes->{'curve-pool'}) {
        free_bytes($scfg, as_project($storeid, qw(project show)));
    }
    return;
}

sub on_delete_hook {
    my ($class, $storeid) = @_;
    unlink key_file($storeid);
    return;
}

# Proxmox calls this before nearly every other call, so it starts no command.
sub activate_storage {
    my ($class, $storeid) = @_;
    return 1 if -e key_file($storeid);
    die "Curve: storage '$storeid' has no key. Run: pvesm set $storeid --keyring FILE\n";
}

sub status {
    my ($class, $storeid, $scfg) = @_;
    my $shown = curve([qw(project show)], key => key_file($storeid), seconds => $STATUS_SECONDS);
    my $free = free_bytes($scfg, $shown);
    my $used = sum0 map { whole($_->{used_bytes} // 0) } @{ $shown->{project}{use} };
    return ($free + $used, $free, $used, 1);
}

# --- Who may attach -------------------------------------------------------------------------------

sub entries_of {
    my ($folder) = @_;
    opendir(my $handle, $folder) or return $!{ENOENT} ? () : die "Curve: $folder: $!\n";
    return map { /\A([A-Za-z0-9][A-Za-z0-9._-]*)\z/ } sort readdir $handle;
}

# Returns the guests whose configurations name the disk, each as {node, vmid, is_migrating}. The
# number in a disk's name says nothing, because a guest can use another guest's disk.
sub guests_using {
    my ($volid) = @_;
    my @guests;
    for my $node (entries_of("$PVE_FOLDER/nodes")) {
        for my $folder (map { "$PVE_FOLDER/nodes/$node/$_" } qw(qemu-server lxc)) {
            for my $vmid (map { /\A([0-9]+)\.conf\z/ } entries_of($folder)) {
                open(my $handle, '<', "$folder/$vmid.conf")
                    or $!{ENOENT} ? next : die "Curve: $folder/$vmid.conf: $!\n";
                my $text = do { local $/; <$handle> } // '';
                next if $text !~ /^\w+:(?:.*[=,]|\h*)\Q$volid\E(?:,|\h*$)/m;
                my $present = $text =~ s/^\[.*//msr;    # without the sections of snapshots
                my $is_migrating = $present =~ /^lock:\h*migrate\h*$/m ? 1 : 0;
                push @guests, { node => $node, vmid => $vmid, is_migrating => $is_migrating };
            }
        }
    }
    return @guests;
}

# Proxmox does not say whether an activation is a start, a migration or a recovery, but the guests'
# configurations show it. A migration locks the configuration before the new node activates, and
# moves it afterwards. HA moves it first.
#
# `holders` are the other nodes to which the volume is published. Returns the option for `publish`,
# if it needs one, followed by the holders that should leave first. Dies to refuse.
sub admission {
    my ($volid, $holders, $has_device) = @_;
    return if !@$holders;
    my @guests = guests_using($volid);
    my %is_holder = map { $_ => 1 } @$holders;
    my @users = grep { $is_holder{ $_->{node} } } @guests;
    if (my $user = first { !$_->{is_migrating} } @users) {
        die "Curve: guest $user->{vmid} on node $user->{node} has disk $volid. "
            . "Stop that guest, or migrate it to this node.\n";
    }
    my $node = this_node();
    die "Curve: node $holders->[0] has disk $volid, and Proxmox has not moved it to this node. "
        . "Use the disk on that node, or run `curve volume unpublish` for it.\n"
        if !@users && (!@guests || any { $_->{node} ne $node } @guests);
    # This node is one of the two in a migration, before or after the configuration has moved.
    return if !@users && $has_device && any { $_->{is_migrating} } @guests;
    die "Curve: node $holders->[0] has disk $volid, and this node has no quorum in Proxmox. "
        . "See: pvecm status\n"
        if !PVE::Cluster::check_cfs_quorum(1);
    return '--steal' if !@users;
    delete @is_holder{ map { $_->{node} } @users };
    return ('--migrate', sort keys %is_holder);    # The rest are targets of failed migrations.
}

# Returns the publications, attachments and local devices of a volume and its snapshots.
sub uses_of {
    my ($storeid, $name, %option) = @_;
    my $uses = curve([qw(volume attachments), $name], key => key_file($storeid), %option) or return;
    my $node = this_node();
    die "Curve: this node has no node agent. Add it to the cluster with `curve join`.\n"
        if !$uses->{node_id};
    die "Curve: this node is '$node' in Proxmox, but '$uses->{node_id}' in Curve. "
        . "Run `curve leave`, and join again with --name $node.\n"
        if $uses->{node_id} ne $node;
    return $uses;
}

# Curve refuses this while the node's agent runs and has the device.
sub unpublish {
    my ($storeid, $name, $node) = @_;
    ($name, $node) = (checked($name, 'volume name'), checked($node, 'node name'));
    curve([qw(volume unpublish), $name, '--node', $node, '--if-needed'], key => key_file($storeid),
        if_in_use => "Run `curve volume detach $name` on node $node.");
}

# Curve refuses this while the device is open.
sub detach {
    my $name = checked($_[0], 'volume name');
    as_host(qw(volume detach), $name, '--if-needed');
    unlink link_of($name);
}

sub put_link {
    my ($name, $device) = @_;
    # The agent's link ends with the device, whereas the kernel may reuse the device's own name.
    my ($target) = $device->{link} =~ m{\A(/.+)\z} or die "Curve: '$name' has no device.\n";
    my $link = link_of($name);
    return if (readlink($link) // '') eq $target;
    make_path($LINK_FOLDER);
    unlink $link;
    symlink($target, $link) or $!{EEXIST} or die "Curve: $link cannot be created: $!\n";
}

# A template that has come back from the trash, or whose deletion was cut off, lacks its snapshot.
sub renew_template {
    my ($storeid, $name) = @_;
    as_project($storeid, qw(snapshot create --if-needed), $name) if $name =~ /\@$TEMPLATE_SNAPSHOT\z/;
}

sub activate_volume {
    my ($class, $storeid, $scfg, $volname, $snapname) = @_;
    my ($name, $node) = (content_name($storeid, $scfg, $volname, $snapname), this_node());
    renew_template($storeid, $name);
    my $uses = uses_of($storeid, $name);
    my %is_current = map { $_->{attachment_id} => 1 } @{ $uses->{attachments} };
    my @devices = @{ $uses->{devices} };
    my @dead = grep { $_->{state} eq 'lost' || !$is_current{ $_->{attachment_id} } } @devices;
    my %is_dead = map { $_ => 1 } @dead;
    my $device = first { $_->{volume} eq $name && !$is_dead{$_} } @devices;
    my @nodes = map { $_->{node_id} } grep { $_->{volume} eq $name } @{ $uses->{publications} };

    # Any number of nodes may read a snapshot, and Curve publishes and attaches it read-only.
    my @holders = $name =~ /@/ ? () : grep { $_ ne $node } @nodes;
    my ($option, @leaving) = admission("$storeid:$volname", \@holders, $device);
    detach($_->{volume}) for @dead;
    unpublish($storeid, $name, $_) for @leaving;
    as_project($storeid, qw(volume publish), $name, '--node', $node, $option // ())
        if $option || !$device;
    if (!$device || $device->{state} ne 'serving') {
        my @migrate = ($option // '') eq '--migrate' ? $option : ();
        $device = eval { as_host(qw(volume attach), $name, '--published', @migrate)->{device} };
        if (!$device) {
            my $error = $@;
            eval { unpublish($storeid, $name, $node) };    # It would keep the other nodes out.
            die $error;
        }
    }
    put_link($name, $device);
    return 1;
}

sub deactivate_volume {
    my ($class, $storeid, $scfg, $volname, $snapname) = @_;
    my $name = content_name($storeid, $scfg, $volname, $snapname);
    detach($name);
    unpublish($storeid, $name, this_node());
    return 1;
}

# Proxmox often activates without deactivating, but Curve deletes, renames and rolls back only what
# is not in use. This ends the idle uses of a volume or snapshot, and dies if any other remains.
# The option `with_snapshots` includes a volume's snapshots. Returns false if the name is unknown.
sub release {
    my ($storeid, $volname, $name, %option) = @_;
    my $uses = uses_of($storeid, $name, if_exists => 1) or return 0;
    my $is_meant = sub { $option{with_snapshots} || $_[0]{volume} eq $name };
    my @publications = grep { $is_meant->($_) } @{ $uses->{publications} };
    my $node = this_node();
    my @holders = grep { $_->{volume} !~ /@/ && $_->{node_id} ne $node } @publications;
    check_no_guest("$storeid:$volname", map { $_->{node_id} } @holders);
    my %is_published = map { ("$_->{volume} $_->{node_id}" => 1) } @publications;
    for my $use (grep { $_->{volume} eq $name } @{ $uses->{attachments} }) {
        die "Curve: '$name' is attached by $use->{holder}. See: curve volume attachments $name\n"
            if !$is_published{"$name $use->{node_id}"} && $use->{node_id} ne $node;
    }
    detach($_->{volume}) for grep { $is_meant->($_) } @{ $uses->{devices} };
    # A call that was cut off after its detach has left the link.
    unlink link_of(checked($_->{volume}, 'volume name')) for @publications;
    unpublish($storeid, @$_{qw(volume node_id)}) for @publications;
    return 1;
}

# A guest keeps its disk even while Curve cannot reach its node.
sub check_no_guest {
    my ($volid, @holders) = @_;
    return if !@holders;
    my %is_holder = map { $_ => 1 } @holders;
    my $user = first { $is_holder{ $_->{node} } } guests_using($volid) or return;
    die "Curve: guest $user->{vmid} on node $user->{node} has disk $volid. Stop that guest.\n";
}

# --- Disks ----------------------------------------------------------------------------------------

sub list_images {
    my ($class, $storeid, $scfg, $vmid, $vollist) = @_;
    my $project = project_of($storeid, $scfg);
    my %is_wanted = map { $_ => 1 } @{ $vollist // [] };
    my @images;
    for my $volume (@{ as_project($storeid, qw(volume list))->{volumes} }) {
        my ($volname, undef, $owner) = $volume->{name} =~ /\A\Q$project\E\.($DISK_NAME)\z/ or next;
        my $volid = "$storeid:$volname";
        next if $vollist ? !$is_wanted{$volid} : defined $vmid && $owner ne $vmid;
        push @images, {
            volid => $volid,
            vmid => $owner,
            format => 'raw',
            size => whole($volume->{size_bytes}),
            used => whole($volume->{used_bytes} // 0),
            ctime => int(whole($volume->{created_at_ms}) / 1000),
        };
    }
    return \@images;
}

sub volume_size_info {
    my ($class, $scfg, $storeid, $volname, $seconds) = @_;
    my @words = (qw(volume show), volume_name($storeid, $scfg, $volname));
    my $shown = curve(\@words, key => key_file($storeid), seconds => $seconds);
    my $size = whole($shown->{volume}{size_bytes});
    return wantarray ? ($size, 'raw', whole($shown->{used_bytes} // 0), undef) : $size;
}

sub new_disk_name {
    my ($class, $storeid, $scfg, $vmid, $volname) = @_;
    $volname ||= $class->find_free_diskname($storeid, $scfg, $vmid, 'raw');
    my (undef, $name, $owner, undef, undef, $is_template) = $class->parse_volname($volname);
    die "Curve: '$name' is no name for a disk of guest $vmid. Begin it with vm-$vmid-.\n"
        if $is_template || $owner ne $vmid;
    return $name;
}

# An existing volume is refused, because Proxmox relies on the zeroes of a new disk.
sub alloc_image {
    my ($class, $storeid, $scfg, $vmid, $format, $volname, $size_kib) = @_;
    die "Curve: a disk cannot have the format '$format'. Use raw.\n" if $format ne 'raw';
    $volname = $class->new_disk_name($storeid, $scfg, $vmid, $volname);
    my @pool = map { ('--pool', checked($_, 'pool name')) } $scfg->{'curve-pool'} // ();
    as_project($storeid, qw(volume create), volume_name($storeid, $scfg, $volname),
        whole($size_kib) . 'KiB', qw(--sector-size 512), @pool);
    return $volname;
}

sub clone_image {
    my ($class, $scfg, $storeid, $volname, $vmid, $snapname) = @_;
    my $source = content_name($storeid, $scfg, $volname, $snapname);
    my $clone = $class->new_disk_name($storeid, $scfg, $vmid);
    renew_template($storeid, $source);
    as_project($storeid, qw(volume clone), $source, volume_name($storeid, $scfg, $clone));
    return $clone;
}

# A policy's snapshots of a deleted volume would never expire. Like a policy, this spares one that
# is attached or offered.
sub goes_with_its_disk {
    my ($snapshot) = @_;
    return 1 if $snapshot->{name} =~ /@(?:$TEMPLATE_SNAPSHOT|$SNAPSHOT_PREFIX.+)\z/;
    return $snapshot->{schedule} =~ /\Apolicy:/ && !$snapshot->{volume_deleted}
        && !$snapshot->{attachment_count} && !@{ $snapshot->{offered_to} };
}

# The volume goes last, so that Proxmox still lists a disk whose deletion was cut off.
sub free_image {
    my ($class, $storeid, $scfg, $volname) = @_;
    my $name = volume_name($storeid, $scfg, $volname);
    my $shown = curve([qw(volume show), $name], key => key_file($storeid), if_exists => 1)
        or return undef;
    die "Curve: '$name' is in mirror '$shown->{volume}{mirror}'. See: curve mirror disable --help\n"
        if $shown->{volume}{mirror};
    release($storeid, $volname, $name, with_snapshots => 1);
    my @own = map { checked($_->{name}, 'snapshot name') } grep { goes_with_its_disk($_) }
        @{ as_project($storeid, qw(snapshot list), $name)->{snapshots} };
    as_project($storeid, qw(snapshot delete --if-needed), @own) if @own;
    as_project($storeid, qw(volume delete --if-needed), $name);
    return undef;
}

sub volume_resize {
    my ($class, $scfg, $storeid, $volname, $size, $running, $snapname) = @_;
    die "Curve: a snapshot or a template cannot grow. Resize a clone of it.\n"
        if length $snapname || is_template($volname);
    my $name = volume_name($storeid, $scfg, $volname);
    my $problem = as_project($storeid, qw(volume resize), $name, whole($size))->{device_problem};
    die encode('UTF-8', "Curve: $problem\n") if $problem;
    return 1;
}

sub rename_volume {
    my ($class, $scfg, $storeid, $volname, $vmid, $new_volname) = @_;
    $new_volname = $class->new_disk_name($storeid, $scfg, $vmid, $new_volname);
    my ($name, $new_name) = map { volume_name($storeid, $scfg, $_) } $volname, $new_volname;
    release($storeid, $volname, $name, with_snapshots => 1);
    as_project($storeid, qw(volume rename), $name, $new_name);
    return "$storeid:$new_volname";
}

# The rename comes last, so that the guest keeps a usable disk if anything fails.
sub create_base {
    my ($class, $storeid, $scfg, $volname) = @_;
    my $name = volume_name($storeid, $scfg, $volname);
    die "Curve: '$volname' is a template already.\n" if is_template($volname);
    my $template = (__PACKAGE__->parse_volname($volname))[1] =~ s/\Avm-/base-/r;
    if (!release($storeid, $volname, $name, with_snapshots => 1)) {
        uses_of($storeid, content_name($storeid, $scfg, $template));    # An earlier call did it.
        return $template;
    }
    # A call that was cut off may have left a snapshot, and the guest may have written since.
    as_project($storeid, qw(snapshot delete --if-needed), "$name\@$TEMPLATE_SNAPSHOT");
    as_project($storeid, qw(snapshot create), "$name\@$TEMPLATE_SNAPSHOT");
    as_project($storeid, qw(volume rename), $name, volume_name($storeid, $scfg, $template));
    return $template;
}

# --- Snapshots ------------------------------------------------------------------------------------

sub snapshot_name {
    my ($storeid, $scfg, $volname, $snapname) = @_;
    my $own = checked($snapname, 'snapshot name');
    return content_name($storeid, $scfg, $volname, $own);
}

# An existing snapshot is refused, because it may have older content.
sub volume_snapshot {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    as_project($storeid, qw(snapshot create), snapshot_name($storeid, $scfg, $volname, $snapname));
    return undef;
}

sub volume_snapshot_delete {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    my $name = snapshot_name($storeid, $scfg, $volname, $snapname);
    as_project($storeid, qw(snapshot delete --if-needed), $name)
        if release($storeid, $volname, $name);
    return undef;
}

# Proxmox asks this for all disks of a guest before it rolls the first one back.
sub volume_rollback_is_possible {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    uses_of($storeid, snapshot_name($storeid, $scfg, $volname, $snapname));
    return 1;
}

sub volume_snapshot_rollback {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    my $name = snapshot_name($storeid, $scfg, $volname, $snapname);
    release($storeid, $volname, volume_name($storeid, $scfg, $volname));
    as_project($storeid, qw(snapshot rollback), $name);
    return undef;
}

# A container's file system is in the host's cache, which a snapshot does not see.
sub volume_snapshot_needs_fsfreeze { return 1 }

my %FEATURES = (
    disk => [qw(snapshot template copy sparseinit rename)],
    template => [qw(clone copy sparseinit)],
    snapshot => [qw(snapshot clone copy)],
);

sub volume_has_feature {
    my ($class, $scfg, $feature, $storeid, $volname, $snapname) = @_;
    my $kind = length $snapname ? 'snapshot' : is_template($volname) ? 'template' : 'disk';
    return (any { $_ eq $feature } @{ $FEATURES{$kind} }) ? 1 : undef;
}

1;
