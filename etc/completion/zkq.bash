# bash completion for zkq(1), zkq-submit, zkq-dispatcher(8) and zkq-worker(8).
# The options are listed by hand; tests/lint/completion checks that they match --help-all.

# The options of one command, without the common options.
_zkq_own()
{
	local task='--name= --queue= --priority= --time-limit= --kill-grace= --warn-signal= --restart= --retries= --retry-delay= --retry-max-delay= --retry-on= --no-retry-on= --on-fail= --on-done= --on-end= --notify= --on-lost= --pause-limit= --non-exclusive --at-most-once --cpus= --mem= --res= --gpus= --secret= --image= --where= --not-on= --spread= --group= --limit= --mutex= --policy= --near= --affinity= --preemptible --nice= --umask= --chdir= --env= --env-file= --stdin= --idempotency-key= --script= --send= --return= --here --stdout= --stderr= --shell='
	local start='--in= --start-at= --start-by= --after= --after-any= --after-fail='
	local job='--array= --each= --null --colsep= --commands= --file= --all-workers --rolling= --drained --max-running= --max-fails='
	local choice='--queue= --name= --state= --worker= --user= --schedule= --error= --since= --until= --members'
	local log='--log-level= --log-format= --config= --check-config'

	case $1 in
	submit) echo "$task $start $job --stream= --wait --follow --hold --dry-run" ;;
	run) echo "$task $start $job --no-stdin --tag --keep-order" ;;
	status) echo "$choice --all --failed --count= --watch --outcome" ;;
	show) echo "$choice --short" ;;
	explain) echo "$choice" ;;
	wait) echo "$choice --any --progress" ;;
	migrate) echo "$choice --to= --anywhere --wait" ;;
	cancel) echo "$choice --reason= --signal= --no-wait --dry-run --yes" ;;
	hold) echo "$choice --reason=" ;;
	release | results) echo "$choice" ;;
	retry) echo "$choice --failed --reason-contains= --again --wait --no-deps --unsigned" ;;
	discard) echo "$choice --all --reason-contains= --yes" ;;
	update) echo "$choice --priority= --time-limit= --start-at= --no-deps --max-running=" ;;
	'cron set') echo "$task $job --at= --every= --tz= --overlap= --catch-up= --start-within= --dry-run" ;;
	'cron show') echo '--count= --queue=' ;;
	'cron pause') echo '--reason= --queue=' ;;
	'cron run') echo '--wait --follow --queue=' ;;
	'cron import') echo "$task --system --dry-run --replace --keep-both --tz= --overlap= --catch-up=" ;;
	'cron list' | 'cron resume' | 'cron remove') echo '--queue=' ;;
	'worker list') echo '--all' ;;
	'worker drain') echo '--mode= --deadline= --then= --reason= --absent --wait' ;;
	'queue remove') echo '--force --yes' ;;
	'queue create') echo '--unix-group= --on-fail= --on-done= --on-end= --notify=' ;;
	'queue set') echo '--weight= --max-running= --policy= --keep= --on-fail= --on-done= --on-end= --notify=' ;;
	'queue pause') echo '--for= --reason=' ;;
	get) echo '--directory= --force --result' ;;
	logs | 'cron logs') echo "$choice --follow --lines= --attempt= --only-stdout --only-stderr --timestamps --raw" ;;
	notify) echo '--test --dry-run' ;;
	ping) echo '--wait' ;;
	'admin init') echo '--keep-tree' ;;
	'admin secure') echo '--dry-run --force' ;;
	'admin key') echo '--new --unix-group= --file= --revoke-old --remove --force' ;;
	'admin export') echo '--file=' ;;
	'admin import') echo '--file=' ;;
	'admin fsck') echo '--repair --delete=' ;;
	web) echo "--http-address= --allow-actions --allow-host= --tls-cert= --tls-key= --behind-proxy --link-key-file= --print-link" \
	    "--max-body= --max-connections= --max-sessions= --max-viewers= --zk= --root= --auth-file= --kerberos-service= --kerberos-keytab= $log" ;;
	doctor) echo '--dry-run' ;;
	dev) echo '--dispatchers= --workers= --slots= --open --pids=' ;;
	zkq-dispatcher) echo "--zk= --root= --auth-file= --kerberos-service= --kerberos-keytab= --name= --session-timeout= --max-rate= --tree-memory= --open --http-address= $log" ;;
	zkq-worker) echo "--zk= --root= --auth-file= --kerberos-service= --kerberos-keytab= --name= --slots= --resource= --label= --weight= --location= --queues= --user=" \
	    "--secrets= --image-command= --lost-after= --session-timeout= --state-dir= --work-dir= --open --drain-deadline= --idle-exit= --max-load= --min-memory= --min-disk= --health-command= --http-address= --runner= --attach= $log" ;;
	'') echo '--check-config' ;;
	esac
}

# The options common to all commands. zkq dev has no connection options, and the daemons have their own set.
_zkq_common()
{
	case $1 in
	web) echo '--help --help-all --version'; return ;;
	zkq-*) ;;
	dev | notify) echo '--json --no-header --color= --utc' ;;
	*) echo '--zk= --root= --auth-file= --kerberos-service= --kerberos-keytab= --timeout= --config= --json --no-header --color= --utc' ;;
	esac
	case $1 in
	status | results | 'cron list' | 'cron import' | 'limit list' | 'queue list' | 'worker list') echo '--output=' ;;
	esac
	echo '--quiet --verbose --help --help-all --version'
}

# Completes names by running a zkq list command, with the connection options of the command line being completed.
_zkq_ask()
{
	local cur=$1 program=${COMP_WORDS[0]} i
	local -a to=()

	[[ $program == */* ]] && program=${program%/*}/zkq || program=zkq
	for ((i = 1; i < COMP_CWORD; i++)); do
		case ${COMP_WORDS[i]} in
		-z | -c | --zk | --root | --auth-file | --config)
			to+=("${COMP_WORDS[i]}")
			[[ ${COMP_WORDS[i + 1]} == = ]] && ((i++))
			to+=("${COMP_WORDS[++i]}")
			;;
		esac
	done
	COMPREPLY=($(compgen -W "$("$program" "${@:2}" "${to[@]}" --timeout=1s --no-header --quiet 2>/dev/null)" -- "$cur"))
}

# Completes the operands of a command. Returns false if the command takes files or no operands.
_zkq_operand()
{
	case $1 in
	'queue show' | 'queue pause' | 'queue resume' | 'queue set' | 'queue remove') _zkq_ask "$2" queue list -o name ;;
	'worker show' | 'worker drain' | 'worker resume' | 'worker remove') _zkq_ask "$2" worker list --all -o name ;;
	'cron set' | 'cron import') return 1 ;;
	'cron '*) _zkq_ask "$2" cron list -o name ;;
	'limit set' | 'limit remove') _zkq_ask "$2" limit list -o name ;;
	discard) _zkq_ask "$2" status --state=dead --count=200 -o id ;;
	cancel | update | hold | release | migrate) _zkq_ask "$2" status --state=waiting,held,blocked,delayed,running --count=200 -o id ;;
	show | explain | logs | get | wait | retry | results) _zkq_ask "$2" status --all --count=200 -o id ;;
	*) return 1 ;;
	esac
}

# Completes the argument of an option.
_zkq_value()
{
	case $1 in
	--queue | --queues) _zkq_ask "$2" queue list -o name ;;
	--worker | --not-on | --to) _zkq_ask "$2" worker list -o name ;;
	--mutex) _zkq_ask "$2" limit list -o name ;;
	--policy) COMPREPLY=($(compgen -W 'random round-robin weighted least-loaded nearest hash pack' -- "$2")) ;;
	--state) COMPREPLY=($(compgen -W 'waiting held blocked delayed running stopping done failed timeout cancelled expired skipped lost dead discarded' -- "$2")) ;;
	--restart) COMPREPLY=($(compgen -W always -- "$2")) ;;
	--on-lost) COMPREPLY=($(compgen -W 'requeue fail hold' -- "$2")) ;;
	--priority) COMPREPLY=($(compgen -W '0 1 2 3 4 5 6 7 8 9' -- "$2")) ;;
	--warn-signal | --signal) COMPREPLY=($(compgen -W 'USR1 USR2 INT HUP' -- "$2")) ;;
	--auth-file | --commands | --config | --each | --env-file | --file | --history | --kerberos-keytab | --ledger | --pids | --script | --send | --stderr | --stdout | --stdin | --stream | --tasks | --workers) compopt -o filenames 2>/dev/null; COMPREPLY=($(compgen -f -- "$2")) ;;
	--chdir | --directory | --state-dir | --work-dir) compopt -o filenames 2>/dev/null; COMPREPLY=($(compgen -d -- "$2")) ;;
	--color) COMPREPLY=($(compgen -W 'auto always never' -- "$2")) ;;
	--log-level) COMPREPLY=($(compgen -W 'error warning info debug' -- "$2")) ;;
	--mode) COMPREPLY=($(compgen -W 'finish requeue kill' -- "$2")) ;;
	--overlap) COMPREPLY=($(compgen -W 'skip allow queue replace' -- "$2")) ;;
	--catch-up) COMPREPLY=($(compgen -W 'last all none' -- "$2")) ;;
	--then) COMPREPLY=($(compgen -W 'stay exit' -- "$2")) ;;
	--log-format) COMPREPLY=($(compgen -W 'text json' -- "$2")) ;;
	--env) COMPREPLY=($(compgen -e -- "$2")) ;;
	*) COMPREPLY=() ;;
	esac
}

_zkq()
{
	local commands='submit run status show explain wait logs get cancel update hold release migrate cron retry discard results notify worker queue limit web ping doctor admin dev help'
	local cur=${COMP_WORDS[COMP_CWORD]} prev=${COMP_WORDS[COMP_CWORD - 1]} program=${COMP_WORDS[0]##*/} at=1 command= own i

	# Bash treats "=" as a separate word: --color=al becomes "--color" "=" "al".
	if [[ $cur == = ]]; then
		cur=
	elif [[ $prev == = ]]; then
		prev=${COMP_WORDS[COMP_CWORD - 2]}
	fi
	COMPREPLY=()
	case $program in
	zkq-dispatcher | zkq-worker) command=$program ;;
	zkq-*) command=${program#zkq-} ;;
	*)
		[[ $COMP_CWORD -gt 1 ]] && command=${COMP_WORDS[1]} && at=2
		[[ $command == -* ]] && command=
		;;
	esac
	if [[ $command == help ]]; then
		COMPREPLY=($(compgen -W "$commands" -- "$cur"))
		return
	fi
	case $command in
	worker | queue | limit | admin | cron)
		local words=list
		[[ $command == admin ]] && words='init secure key export import fsck'
		[[ $command == cron ]] && words='set list show logs run pause resume remove import'
		[[ $command == limit ]] && words='list set remove'
		[[ $command == worker ]] && words='list show drain resume remove'
		[[ $command == queue ]] && words='list show create pause resume set remove'
		if [[ $COMP_CWORD -eq $at && $cur != -* ]]; then
			COMPREPLY=($(compgen -W "$words" -- "$cur"))
			return
		fi
		if [[ ${COMP_WORDS[at]} == -* || $COMP_CWORD -eq $at ]]; then
			command+=' list'
		else
			command+=" ${COMP_WORDS[at]}"
		fi
		;;
	esac
	# Words after "--", or after the name of the command to be run, are not options of zkq.
	for ((i = 1; i < COMP_CWORD; i++)); do
		if [[ ${COMP_WORDS[i]} == -- ]]; then
			compopt -o bashdefault -o default 2>/dev/null
			return
		fi
	done
	own=" $(_zkq_own "$command") $(_zkq_common "$command") "
	own=${own//$'\n'/ }
	case $prev in
	-c) prev=--config ;;
	-C) prev=--chdir ;;
	-e) prev=--env ;;
	-i) prev=--stdin ;;
	-p) prev=--priority ;;
	-Q) prev=--queue ;;
	-s) prev=--state ;;
	-W) prev=--worker ;;
	esac
	if [[ $prev == --* && $own == *" $prev= "* ]]; then
		_zkq_value "$prev" "$cur"
	elif [[ $cur == -* ]]; then
		COMPREPLY=($(compgen -W "$own" -- "$cur"))
		[[ ${#COMPREPLY[@]} -eq 1 && ${COMPREPLY[0]} == *= ]] && compopt -o nospace 2>/dev/null
	elif [[ -z $command ]]; then
		COMPREPLY=($(compgen -W "$commands" -- "$cur"))
	elif ! _zkq_operand "$command" "$cur"; then
		compopt -o bashdefault -o default 2>/dev/null
	fi
	return 0
}

complete -F _zkq zkq zkq-dispatcher zkq-submit zkq-web zkq-worker
